services:
  base:
    image: tool
    command: [migrate, --all]
    environment: [FIRST=base, SECOND=base]
    volumes: ["./service.env:/kept:ro", "./service.env:/replaced"]
    healthcheck: { test: [CMD, "true"] }
