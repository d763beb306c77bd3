#!/usr/bin/env bash
# Builds a Kubernetes binary from the Go module proxy, for kube_apiserver_test.py. Takes about ten minutes and 1 GB.
# The name of the output file selects the binary:
#   test/interop/kube/build.sh 1.37.3 /somewhere/kube-apiserver
#   test/interop/kube/build.sh 1.37.3 /somewhere/kube-controller-manager
set -eu
version=$1 out=$(realpath -m "$2")
program=k8s.io/kubernetes/cmd/$(basename "$out")
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
printf 'module kube\n\ngo 1.24.0\n\nrequire k8s.io/kubernetes v%s\n' "$version" > go.mod
# The module refers to its staging modules by local paths. Replace them with the published v0.MINOR.PATCH releases.
GOFLAGS=-mod=mod go mod download "k8s.io/kubernetes@v$version"
parts=$(sed -n 's#^\t\(k8s.io/[a-z-]*\) => ./staging.*#\1#p' "$(go env GOMODCACHE)/cache/download/k8s.io/kubernetes/@v/v$version.mod")
for part in $parts; do
    echo "replace $part => $part v0.${version#1.}" >> go.mod
done
export GOFLAGS=-mod=mod
go get "$program@v$version"
IFS=. read -r major minor _ <<<"$version"
v=k8s.io/component-base/version
go build -ldflags="-s -w -X $v.gitVersion=v$version -X $v.gitMajor=$major -X $v.gitMinor=$minor" -o "$out" "$program"
