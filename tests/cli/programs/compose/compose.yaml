# Has each form that Compose accepts. `.ci/extended compose` compares the result with `docker compose config`.
name: forms
version: "3"

include:
  - part/included.yaml

x-common: &common
  image: "store:${TAG}"
  restart: always
  environment: &variables
    OVERRIDDEN: anchor
    KEPT: anchor

services:
  words:
    <<: *common
    restart: "no"
    entrypoint: ""
    command: sh -c "echo $$HOME $${#1} 'a b' \"q\"; ls | wc" a\ b '' {{x}} 2>&1
    user: "70:71"
    working_dir: /srv
    stop_signal: SIGINT
    ports: ["127.0.0.1:8080:7000/tcp"]
    ulimits: { nofile: 9 }
    depends_on:
      values: { condition: service_healthy }
      job: { condition: service_completed_successfully }
      absent: { condition: service_started, required: false }

  values:
    <<: [{ hostname: own.name }, *common]
    container_name: the_values
    env_file: [part/service.env, { path: missing.env, required: false }]
    environment:
      <<: *variables
      OVERRIDDEN: own
      NUMBERS: 010
      FLOAT: 1.10
      LARGE: 1e3
      HEX: 0x1f
      GROUPED: 1_000
      QUOTED: "010"
      TRUTH: True
      WORD: yes
      DATE: 2001-01-01
      TAG:
      UNSET_VARIABLE:
      FILLED: "$DOUBLE|$SINGLE|${JOINED}|${UNSET_VARIABLE-a}|${TAG:+b}|${EMPTY:-${TAG}}|${EMPTY-c}|$ d|$$e"
    healthcheck: { test: test -e /up, interval: 1s }
    networks: { default: { aliases: [v.internal] } }
    volumes:
      - /anonymous
      - data:/data/
      - ./part:/part:ro,z
      - ./missing:/made
      - { type: tmpfs, target: /memory }
    tmpfs: /run:size=1m
    secrets: [key, { source: key, target: other }]
    configs: [{ source: text, target: /etc/text }]

  job:
    extends: { file: part/base.yaml, service: base }
    environment: { SECOND: own }
    volumes: ["./part/base.yaml:/replaced:ro"]
    healthcheck: !reset null

  built:
    build: .
    deploy: { replicas: 2, restart_policy: { condition: on-failure }, resources: { limits: { memory: 1G } } }
    links: ["values:linked"]

  absent:
    image: tool
    profiles: [debug]

volumes:
  data:

secrets:
  key: { file: part/service.env }

configs:
  text: { content: "tag=$TAG {% x %}" }
