#!/bin/sh
# Correct: waits for a file without a sleep. Exits with 0 on Linux.
(sleep 0.05; touch ready) &
until [ -e ready ]; do :; done
