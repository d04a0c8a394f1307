# One Tiercel node as the S3 store of a Compose project. Other services reach it at http://tiercel:9000, and wait for it
# with:  depends_on: {tiercel: {condition: service_healthy}}
# It has no TLS, and one copy of each file. See docs/operations/compose.md.
services:
  tiercel:
    image: tiercel:VERSION
    environment:
      TIERCEL_ROOT_ACCESS_KEY: ${S3_ACCESS_KEY:-admin}
      TIERCEL_ROOT_SECRET_KEY: ${S3_SECRET_KEY:?set it to at least 16 characters}
      TIERCEL_BUCKETS: ${S3_BUCKETS:-models,datasets}
      TIERCEL_S3: 0.0.0.0:9000
      TIERCEL_HTTP: 0.0.0.0:8880
      TIERCEL_INSECURE: "true" # allows listening without TLS; authentication stays on, even without the root key
      TIERCEL_HOST: tiercel # the default would change with each new container
    ports:
      - 127.0.0.1:9000:9000 # S3
      - 127.0.0.1:8880:8880 # dashboard, REST API and hub
    volumes:
      - tiercel:/var/lib/tiercel
    healthcheck:
      test: [CMD, tiercel, ready]
      interval: 2s
      timeout: 10s
      start_period: 5m
    stop_grace_period: 1m
    restart: unless-stopped

volumes:
  tiercel:
