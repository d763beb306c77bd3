// SPDX-License-Identifier: Apache-2.0
//
// Computes the results of crypto/tls and crypto/x509 for a test case, and probes running servers.

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

func ipBytes(text string) []byte {
	ip := net.ParseIP(text)
	if v4 := ip.To4(); v4 != nil {
		return v4
	}
	return ip
}

func text(err error) string {
	if err == nil {
		return "ok"
	}
	return strings.NewReplacer("\n", "\\n", "\x00", "\\0").Replace(err.Error())
}

// poolOf parses a CA file as etcd does.
func poolOf(ca string) (*x509.CertPool, error) {
	pool, rest := x509.NewCertPool(), []byte(ca)
	for {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			return pool, nil
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, err
		}
		pool.AddCert(c)
	}
}

// verifyPeerChain mirrors how crypto/tls verifies a peer's certificates. Unlike a real handshake, it also works if Go
// cannot use the private key.
func verifyPeerChain(c *testCase, pool *x509.CertPool, now time.Time, role string, usage x509.ExtKeyUsage) error {
	opts := x509.VerifyOptions{Roots: pool, CurrentTime: now, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	if role == "server" {
		opts.DNSName = c.host
	}
	var leaf *x509.Certificate
	for rest := []byte(c.cert); ; {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			break
		}
		if b.Type != "CERTIFICATE" {
			continue
		}
		one, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return fmt.Errorf("tls: failed to parse %s: %w", map[string]string{"server": "certificate from server", "client": "client certificate"}[role], err)
		}
		if key, ok := one.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > 8192 {
			return fmt.Errorf("tls: %s sent certificate containing RSA key larger than 8192 bits", role)
		}
		if leaf == nil {
			leaf = one
		} else {
			opts.Intermediates.AddCert(one)
		}
	}
	if _, err := leaf.Verify(opts); err != nil {
		return &tls.CertificateVerificationError{Err: err}
	}
	switch key := leaf.PublicKey.(type) {
	case *rsa.PublicKey:
		// Go rejects some keys only when it first verifies a signature.
		if err := rsa.VerifyPKCS1v15(key, crypto.SHA256, make([]byte, 32), make([]byte, key.Size())); err != rsa.ErrVerification {
			return fmt.Errorf("tls: invalid signature by the %s certificate: %w", role, err)
		}
		return nil
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return nil
	}
	if role == "server" {
		return fmt.Errorf("tls: server's certificate contains an unsupported type of public key: %T", leaf.PublicKey)
	}
	return fmt.Errorf("tls: client certificate contains an unsupported public key of type %T", leaf.PublicKey)
}

// handshake runs a TLS handshake in memory and returns the result on each side.
func handshake(server, client *tls.Config) (atServer, atClient string) {
	far, near := newPipe()
	done := make(chan error, 1)
	go func() {
		c := tls.Server(far, server)
		err := c.Handshake()
		if err == nil {
			c.Write([]byte("x"))
		}
		far.Close()
		done <- err
	}()
	c := tls.Client(near, client)
	_, err := c.Read(make([]byte, 1)) // in TLS 1.3, the server's rejection arrives after the handshake
	near.Close()
	return text(<-done), text(err)
}

func (c *testCase) verdicts(now time.Time) (out [][2]string) {
	record := func(what, verdict string) { out = append(out, [2]string{what, verdict}) }
	pair, pairErr := tls.X509KeyPair([]byte(c.cert), []byte(c.key))
	record("pair", text(pairErr))
	pool, poolErr := poolOf(c.ca)
	record("pool", text(poolErr))
	if poolErr != nil || strings.Contains(text(pairErr), "certificate input") {
		return
	}
	server := verifyPeerChain(c, pool, now, "server", x509.ExtKeyUsageServerAuth)
	client := verifyPeerChain(c, pool, now, "client", x509.ExtKeyUsageClientAuth)
	record("server", text(server))
	record("client", text(client))
	if pairErr != nil {
		return
	}
	// Record a handshake result only if it does not follow from the two verdicts above.
	recordIfUnexpected := func(what, verdict, usual string) {
		if verdict != usual {
			record(what, verdict)
		}
	}
	clock := func() time.Time { return now }
	for _, v := range []uint16{tls.VersionTLS13, tls.VersionTLS12} {
		name := map[uint16]string{tls.VersionTLS13: "13", tls.VersionTLS12: "12"}[v]
		if c.host != "" {
			s, cl := handshake(&tls.Config{Certificates: []tls.Certificate{pair}, Time: clock, MaxVersion: v},
				&tls.Config{RootCAs: pool, ServerName: c.host, Time: clock})
			recordIfUnexpected("serve"+name, s+" | "+cl, usual(text(server), "remote error: tls: bad certificate | "+text(server)))
		}
		s, cl := handshake(&tls.Config{Certificates: []tls.Certificate{validCert}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, Time: clock, MaxVersion: v},
			&tls.Config{InsecureSkipVerify: true, Time: clock, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }})
		recordIfUnexpected("show"+name, s+" | "+cl, usual(text(client), text(client)+" | remote error: tls: "+alertFor(client)))
	}
	return
}

func usual(verdict, refused string) string {
	if verdict == "ok" {
		return "ok | ok"
	}
	return refused
}

// alertFor returns the alert that a server sends when it rejects a client certificate.
func alertFor(err error) string {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &x509.UnknownAuthorityError{}) {
		return "unknown certificate authority"
	}
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return "expired certificate"
	}
	return "bad certificate"
}

// validCert is the certificate of the side that is not under test.
var validCert = func() tls.Certificate {
	c := newFixture(time.Now()).finish("own")
	return must(tls.X509KeyPair([]byte(c.cert), []byte(c.key)))
}()

// ---- probes for running servers ----

func probe(addr string, config *tls.Config) string {
	raw, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return text(err)
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(10 * time.Second))
	c := tls.Client(raw, config)
	if err = c.Handshake(); err == nil {
		c.Write([]byte("GET /version HTTP/1.0\r\n\r\n"))
		_, err = c.Read(make([]byte, 1))
	}
	return text(err)
}

func dial(addr, host, caFile string) string {
	pool := must(poolOf(string(must(os.ReadFile(caFile)))))
	return probe(addr, &tls.Config{RootCAs: pool, ServerName: host})
}

func show(addr, certFile, keyFile string) string {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return text(err)
	}
	return probe(addr, &tls.Config{InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }})
}
