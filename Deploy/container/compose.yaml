# A FileStore cluster of three nodes on one machine. See Docs/Operating/Containers.md.
#
#   docker compose up --detach --wait n1 n2 n3
#   docker compose run --rm fscluster status
name: filestore

x-container: &container
  image: ${FILESTORE_IMAGE:-filestore}
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# The cluster's directory, with each node's volume as its folder. Only the admin volume has the keys of the CAs.
x-cluster-directory: &cluster-directory
  - admin:/var/lib/filestore
  - n1:/var/lib/filestore/n1
  - n2:/var/lib/filestore/n2
  - n3:/var/lib/filestore/n3

x-node: &node
  <<: *container
  command: [filestored, --config, config.yaml, --ca, /var/lib/filestore/ca, --listen, "0.0.0.0:7101"]
  depends_on:
    init: {condition: service_completed_successfully}
  healthcheck:
    test: [CMD, fscluster, ready, "https://127.0.0.1:7101", --ca, ca/nodes.pem]
    interval: 5s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  # A node takes up to 30 s to transfer leadership and finish its requests.
  stop_grace_period: 35s
  # The node derives its memory budget from this limit.
  mem_limit: ${FILESTORE_MEMORY:-1g}
  memswap_limit: ${FILESTORE_MEMORY:-1g}
  ulimits:
    nofile: 65536

services:
  init:
    <<: *container
    command: [/usr/libexec/filestore/compose-init, n1, n2, n3]
    # A new volume may belong to root, and must be owned by the user filestore.
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    network_mode: none
    volumes: *cluster-directory

  n1:
    <<: *node
    volumes: ["n1:/var/lib/filestore"]
    ports: ["127.0.0.1:7101:7101"]

  n2:
    <<: *node
    volumes: ["n2:/var/lib/filestore"]
    ports: ["127.0.0.1:7102:7101"]

  n3:
    <<: *node
    volumes: ["n3:/var/lib/filestore"]
    ports: ["127.0.0.1:7103:7101"]

  fscluster:
    <<: *container
    profiles: [tools]
    entrypoint: [fscluster]
    command: [status]
    environment:
      FS_DIRECTORY: /var/lib/filestore
    volumes: *cluster-directory

volumes:
  admin:
  n1:
  n2:
  n3:
