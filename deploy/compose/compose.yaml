# Runs three members on one machine, with TLS and a password. Start them with `docker compose up -d`. See docs/guides/containers.md.
name: kvorum

x-container: &container
  image: ${KVORUM_IMAGE:-kvorum:1.0.0-dev}
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

# Connection settings for the CLI inside the containers, for example: docker compose exec apple kvorum status
x-client: &client
  KVORUM_SERVER: apple:7401,pear:7401,plum:7401
  KVORUM_CA: /run/kvorum/ca.pem
  KVORUM_PASSWORD_FILE: /run/kvorum/password

x-member: &member
  <<: *container
  restart: unless-stopped
  stop_grace_period: 15s
  depends_on:
    secrets: { condition: service_completed_successfully }

services:
  # Creates the CA, the certificates and the password if they do not exist. Each member receives only its own private key.
  secrets:
    <<: *container
    build: { context: ../.., dockerfile: deploy/Dockerfile }
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    network_mode: none
    healthcheck: { disable: true }
    entrypoint: [sh, -ec]
    command:
      - |
        cd /ca
        kvorum certs create --config /etc/kvorum/kvorum.yaml --dir .
        [ -s password ] || (umask 077; node -p 'crypto.randomBytes(16).toString("hex")' > password)
        for name in apple pear plum; do
          install -o 1000 -g 1000 -m 400 ca.pem password $$name.pem $$name.key /members/$$name
        done
    volumes:
      - ./kvorum.yaml:/etc/kvorum/kvorum.yaml:ro
      - ca:/ca
      - apple-secrets:/members/apple
      - pear-secrets:/members/pear
      - plum-secrets:/members/plum

  apple:
    <<: *member
    environment: { <<: *client, KVORUM_SELF: apple }
    ports: ["127.0.0.1:7401:7401", "127.0.0.1:7501:7501"]
    volumes:
      - ./kvorum.yaml:/etc/kvorum/kvorum.yaml:ro
      - apple-secrets:/run/kvorum:ro
      - apple-data:/var/lib/kvorum

  pear:
    <<: *member
    environment: { <<: *client, KVORUM_SELF: pear }
    ports: ["127.0.0.1:7402:7401", "127.0.0.1:7502:7501"]
    volumes:
      - ./kvorum.yaml:/etc/kvorum/kvorum.yaml:ro
      - pear-secrets:/run/kvorum:ro
      - pear-data:/var/lib/kvorum

  plum:
    <<: *member
    environment: { <<: *client, KVORUM_SELF: plum }
    ports: ["127.0.0.1:7403:7401", "127.0.0.1:7503:7501"]
    volumes:
      - ./kvorum.yaml:/etc/kvorum/kvorum.yaml:ro
      - plum-secrets:/run/kvorum:ro
      - plum-data:/var/lib/kvorum

  # Initializes the cluster once. If all data is lost later, the marker file prevents a new, empty cluster from masking the loss.
  init:
    <<: *container
    depends_on: [apple, pear, plum]
    healthcheck: { disable: true }
    environment: *client
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e /var/lib/kvorum/initialized ] || kvorum init --wait-seconds 300
        touch /var/lib/kvorum/initialized
    volumes:
      - apple-secrets:/run/kvorum:ro
      - initialized:/var/lib/kvorum

volumes:
  ca:
  initialized:
  apple-secrets:
  pear-secrets:
  plum-secrets:
  apple-data:
  pear-data:
  plum-data:
