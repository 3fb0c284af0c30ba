# The image of kvorum. The build context is the unpacked package (docs/containers.md):
#   tar xzf kvorum-*.tgz && docker build -f package/deploy/Dockerfile -t kvorum package
ARG NODE_IMAGE=node:24-slim
FROM ${NODE_IMAGE}

# The storage engine links against libatomic, which slim images lack.
RUN ldconfig -p | grep -q libatomic.so.1 \
  || (apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists/*)

COPY node_modules /opt/kvorum/node_modules
COPY dist /opt/kvorum/dist
COPY bin /opt/kvorum/bin
COPY package.json LICENSE deploy/healthcheck.mjs /opt/kvorum/
# A new named volume takes the owner of the directory that it is mounted on.
RUN chmod 755 /opt/kvorum/bin/kvorum.js \
  && ln -s /opt/kvorum/bin/kvorum.js /usr/local/bin/kvorum \
  && install -d -o 1000 -g 1000 -m 700 /var/lib/kvorum

ENV UV_THREADPOOL_SIZE=8 MALLOC_ARENA_MAX=2 NODE_OPTIONS=--max-semi-space-size=32
# The user is a number, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# Clients, HTTP, other members.
EXPOSE 7401 7501 7601
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["node", "/opt/kvorum/healthcheck.mjs"]
ENTRYPOINT ["kvorum"]
CMD ["start", "--config", "/etc/kvorum/kvorum.yaml", "--dir", "/var/lib/kvorum"]
