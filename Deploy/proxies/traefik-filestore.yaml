# Traefik in front of a FileStore cluster: the dynamic configuration, which traefik.yaml loads. Set the nodes' addresses.
# Docs/Operating/Proxy.md describes the files in /etc/filestore-proxy.
#
# Do not add the `retry` middleware. In Traefik 3.7.1 it replaces some fast responses, even errors, with an empty 200.

http:
  routers:
    filestore:
      entryPoints: [filestore]
      # Metrics need no authentication and describe one node, so Prometheus scrapes the nodes directly.
      rule: PathPrefix(`/`) && !Path(`/metrics`)
      service: filestore
      tls: {}

  services:
    filestore:
      loadBalancer:
        serversTransport: filestore
        healthCheck:
          path: /readyz
          interval: 2s
          timeout: 1500ms
        servers:
          - url: https://10.0.0.1:7101
          - url: https://10.0.0.2:7101
          - url: https://10.0.0.3:7101

  serversTransports:
    filestore:
      rootCAs:
        - /etc/filestore-proxy/nodes.pem
      forwardingTimeouts:
        dialTimeout: 2s
        # The longest deadline of a request is 120 s.
        responseHeaderTimeout: 130s
        # All requests to a node share one HTTP/2 connection. Pings detect that it is dead.
        readIdleTimeout: 10s
        pingTimeout: 5s

tls:
  stores:
    default:
      defaultCertificate:
        certFile: /etc/filestore-proxy/proxy.pem
        keyFile: /etc/filestore-proxy/proxy.key
