#!/bin/sh
# The broker becomes `mosquitto` by itself, and then needs its folder.
chown -R mosquitto:mosquitto /mosquitto/data
exec "$@"
