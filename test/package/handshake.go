// SPDX-License-Identifier: Apache-2.0

// Requests /health with Go's default TLS settings, and prints the status and the key exchange.
// usage: go run handshake.go CERTIFICATE_DIRECTORY URL
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net/http"
	"os"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	dir, roots := os.Args[1], x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(dir + "/ca.crt")))
	pair := must(tls.LoadX509KeyPair(dir+"/client.crt", dir+"/client.key"))
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	response := must(client.Get(os.Args[2] + "/health"))
	fmt.Println(response.StatusCode, response.TLS.CurveID)
}
