#!/usr/bin/env bash
# buildah 1.28.2 (Debian 12): `buildah from docker-archive:FILE` rejects an image archive that is compressed with gzip, although it accepts
# the same archive uncompressed, and `docker load` is documented to take both. Docs/Internals/Releasing.md therefore decompresses the image first.
#
# Output seen:
#   image.tar: loaded
#   image.tar.gz: Error: loading tar component manifest.json
#
# The error goes on with "unexpected EOF" here, and with "archive/tar: invalid tar header" for a larger image.
#
# Exits with 1 if the behaviour changes. Needs root on Debian 12, with current package lists.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

version=$(apt-cache madison buildah | awk '$3 ~ /^1\.28\.2\+ds1-3/ { print $3; exit }')
apt-get download -qq "buildah=$version" libassuan0 libdevmapper1.02.1 libgpg-error0 libgpgme11 libseccomp2 2>/dev/null
for package in ./*.deb; do dpkg -x "$package" root; done
libraries=$(printf '%s:' "$work"/root/{usr/,}lib/*-linux-gnu)
export LD_LIBRARY_PATH=${libraries%:}

echo '{"default": [{"type": "insecureAcceptAnything"}]}' >policy.json
in_store() { root/usr/bin/buildah --root "$work/$1" --runroot "$work/$1-run" --storage-driver vfs "${@:2}"; }

# An image with one file.
seq 5000 >numbers
container=$(in_store source from --signature-policy policy.json scratch)
in_store source copy --quiet "$container" numbers /numbers
in_store source commit --quiet --signature-policy policy.json "$container" docker-archive:image.tar:numbers:1 >/dev/null
gzip --keep image.tar

seen=$(for file in image.tar image.tar.gz; do
  if output=$(in_store "store-$file" from --quiet --signature-policy policy.json "docker-archive:$file" 2>&1); then
    echo "$file: loaded"
  else
    echo "$file: $(grep -o '^Error: [^:]*' <<<"$output" || echo "$output")"
  fi
done)
echo "$seen"
[ "$seen" = $'image.tar: loaded\nimage.tar.gz: Error: loading tar component manifest.json' ]
