services:
  included:
    image: tool
    volumes: ["./service.env:/a:ro"]
