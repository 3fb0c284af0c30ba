# Builds the kvorum image. Run this in the root of a clone or of the unpacked package (see docs/guides/containers.md):
#   docker build -f deploy/Dockerfile -t kvorum .
ARG NODE_IMAGE=node:24-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /source
COPY . .
# A clone is compiled and packaged first, so that both build contexts produce the same files.
RUN if [ -d packages ]; then \
      npm ci --ignore-scripts --no-audit && npm run package && tar xzf kvorum-[0-9]*.tgz && cd package; \
    fi \
  && mkdir /kvorum \
  && cp -R bin dist node_modules package.json LICENSE THIRD-PARTY-NOTICES.txt sbom.cdx.json deploy/*.mjs /kvorum \
  && chmod 755 /kvorum/bin/kvorum.js

FROM ${NODE_IMAGE}
# The storage engine links against libatomic, which slim images do not include.
RUN ldconfig -p | grep -q libatomic.so.1 \
  || (apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists/*)

COPY --from=build /kvorum /opt/kvorum
# A new named volume inherits the owner of its mount point.
RUN ln -s /opt/kvorum/bin/kvorum.js /usr/local/bin/kvorum \
  && install -d -o 1000 -g 1000 -m 700 /var/lib/kvorum

ARG NODE_IMAGE
ARG REVISION=""
ARG SOURCE=""
LABEL org.opencontainers.image.title="kvorum" \
  org.opencontainers.image.description="A Dynamo-style key-value store that speaks the Redis protocol" \
  org.opencontainers.image.version="1.0.0-dev" \
  org.opencontainers.image.licenses="Apache-2.0" \
  org.opencontainers.image.revision="${REVISION}" \
  org.opencontainers.image.source="${SOURCE}" \
  org.opencontainers.image.base.name="${NODE_IMAGE}"

ENV UV_THREADPOOL_SIZE=8 MALLOC_ARENA_MAX=2 NODE_OPTIONS="--max-semi-space-size=32 --v8-pool-size=1"
# glibc would keep freed large buffers, and they count toward the memory limit.
ENV MALLOC_MMAP_THRESHOLD_=262144
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000:1000
# The Redis protocol, HTTP, and peer traffic.
EXPOSE 7401 7501 7601
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["node", "/opt/kvorum/healthcheck.mjs"]
ENTRYPOINT ["kvorum"]
CMD ["start", "--config", "/etc/kvorum/kvorum.yaml", "--dir", "/var/lib/kvorum"]
