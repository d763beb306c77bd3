// SPDX-License-Identifier: Apache-2.0

// kube-client simulates clients of a kube-apiserver with the official client-go.
//
//	kube-client informers URL TOKEN      runs informers and reports their caches on request
//	kube-client kubelets URL,URL TOKEN   binds, starts and terminates every pod immediately
//
// Both commands exit when standard input is closed.
package main

import (
	"fmt"
	"os"
	"strings"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

func connect(url, token string) *kubernetes.Clientset {
	c, err := kubernetes.NewForConfig(&rest.Config{
		Host:            url,
		BearerToken:     token,
		TLSClientConfig: rest.TLSClientConfig{Insecure: true}, // the apiserver generates a self-signed certificate
		ContentConfig:   rest.ContentConfig{ContentType: "application/vnd.kubernetes.protobuf"},
		QPS:             -1,
	})
	if err != nil {
		fail(err)
	}
	return c
}

func fail(err any) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func main() {
	if len(os.Args) != 4 {
		fail("usage: kube-client informers|kubelets URL[,URL] TOKEN")
	}
	urls, token := strings.Split(os.Args[2], ","), os.Args[3]
	switch os.Args[1] {
	case "informers":
		informers(connect(urls[0], token))
	case "kubelets":
		clients := make([]*kubernetes.Clientset, len(urls))
		for i, url := range urls {
			clients[i] = connect(url, token)
		}
		kubelets(clients)
	default:
		fail("unknown: " + os.Args[1])
	}
}
