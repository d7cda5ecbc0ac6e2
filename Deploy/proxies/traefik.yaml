# Traefik in front of a FileStore cluster: the static configuration. Copy this file and traefik-filestore.yaml to
# /etc/traefik.

entryPoints:
  filestore:
    address: 0.0.0.0:7443
    http:
      # Keys are part of the URL, so Traefik must not rewrite it. By default it resolves `..` and turns `;` into `&`.
      sanitizePath: false
      encodeQuerySemicolons: true
      encodedCharacters:
        allowEncodedSlash: true
        allowEncodedBackSlash: true
        allowEncodedNullCharacter: true
        allowEncodedSemicolon: true
        allowEncodedPercent: true
        allowEncodedQuestionMark: true
        allowEncodedHash: true

providers:
  file:
    filename: /etc/traefik/traefik-filestore.yaml

global:
  checkNewVersion: false
