#!/bin/sh
# Generates TLS certificates for a local test cluster.
# usage: tools/setup/certs.sh DIR [EXTRA-NAMES]      (EXTRA-NAMES: for example IP:10.0.0.1,DNS:host)
#
# DIR gets two CAs, so that a client certificate is not valid on the peer port:
#   ca.crt       signs server.crt (a member's client port) and client.crt
#   peer-ca.crt  signs peer.crt (connections between members)
# For experiments and tests only: the private keys of the CAs stay in DIR.
set -eu
dir=$1
mkdir -p "$dir"
cd "$dir"

key() {
    openssl ecparam -name prime256v1 -genkey -noout -out "$1.key" 2>/dev/null
    chmod 600 "$1.key"
}

# authority NAME
authority() {
    key "$1"
    openssl req -x509 -new -key "$1.key" -subj "/CN=cairn-test-$1" -days 3650 -out "$1.crt"
}

# sign CA NAME CN USAGE [SAN]
sign() {
    key "$2"
    { echo basicConstraints=CA:FALSE; echo "extendedKeyUsage=$4"; [ -z "${5:-}" ] || echo "subjectAltName=$5"; } >"$2.ext"
    openssl req -new -key "$2.key" -subj "/CN=$3" -out "$2.csr"
    openssl x509 -req -in "$2.csr" -CA "$1.crt" -CAkey "$1.key" -CAcreateserial -days 3650 \
        -extfile "$2.ext" -out "$2.crt" 2>/dev/null
    rm -f "$2.csr" "$2.ext" "$1.srl"
}

names="IP:127.0.0.1,IP:::1,DNS:localhost${2:+,$2}"
if [ ! -f client.crt ]; then
    authority ca
    sign ca server member serverAuth,clientAuth "$names"
    sign ca client root clientAuth
fi
if [ ! -f peer.crt ]; then
    authority peer-ca
    sign peer-ca peer member serverAuth,clientAuth "$names"
fi
