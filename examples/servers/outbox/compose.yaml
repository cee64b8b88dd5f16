name: outbox

services:
  app:
    build: .
    ports: ["5000:5000"]
    environment:
      DATABASE_URL: mysql://root:secret@db/shop
      QUEUE_URL: mqtt://queue
      RELAY: ${RELAY:-forget}
    depends_on:
      db: { condition: service_healthy }
      queue: { condition: service_started }
    restart: unless-stopped

  db:
    image: mariadb:11
    command: --innodb-log-file-size=4M --innodb-buffer-pool-size=16M
    environment:
      MARIADB_DATABASE: shop
      MARIADB_ROOT_PASSWORD: secret
    healthcheck:
      test: mariadb --host db --user root --password=secret --execute 'SELECT 1'
    volumes:
      - ./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro
      - database:/var/lib/mysql

  queue:
    image: eclipse-mosquitto:2
    volumes:
      - ./mosquitto.conf:/mosquitto/config/mosquitto.conf:ro
      - messages:/mosquitto/data

volumes:
  database:
  messages:
