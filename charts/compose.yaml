# A single-member store for development, without TLS or authorization:
#   docker compose --file charts/compose.yaml up --wait
name: taskstore
services:
  taskstore:
    image: ${TASKSTORE_IMAGE:-localhost/taskstore:0.1.0}
    build:
      context: ..
      dockerfile: charts/Containerfile
      target: taskstore
    command: [dev, --listen-ip=0.0.0.0, --open, --data-dir=/data]
    ports: ["127.0.0.1:7400:7400"]
    volumes: ["data:/data"]
    # A new volume belongs to root.
    user: "0:0"
    cap_drop: [ALL]
    read_only: true
    healthcheck:
      # The image has no shell or curl.
      test: [CMD, /taskstore, task, stats, health]
      interval: 2s
      timeout: 5s
      start_period: 60s
volumes:
  data:
