// SPDX-License-Identifier: Apache-2.0
//
// The certificate test cases. Each one modifies a valid default chain or its PEM files.

package main

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"maps"
	"slices"
	"strings"
	"time"
)

const defaultHost = "127.0.0.1"

type testCase struct {
	name, host    string
	cert, key, ca string // file contents
}

// fixture is the default certificate chain. Each case modifies its own copy.
type fixture struct {
	now           time.Time
	root, leaf    *cert
	rootKey       *key
	signer        *key // signs the leaf
	intermediates []*cert
	cas           []*cert
	host          string
}

func (b *fixture) certificate(cn string, key *key, issuer string) *cert {
	return &cert{serial: serialOf(int64(1000 + len(cn))), subject: name(cn), issuer: name(issuer), key: key,
		from: b.now.Add(-24 * time.Hour), to: b.now.Add(24 * 365 * 100 * time.Hour)}
}

func (b *fixture) authority(cn string, key *key, issuer string) *cert {
	c := b.certificate(cn, key, issuer)
	c.exts = append(c.exts, basic(true, -1), usage(5, 6), skid(keyID(key)))
	return c
}

func newFixture(now time.Time) *fixture {
	b := &fixture{now: now, host: defaultHost}
	b.rootKey = k("p256/root")
	b.signer = b.rootKey
	b.root = b.authority("root", b.rootKey, "root")
	b.leaf = b.certificate("leaf", k("p256/leaf"), "root")
	b.leaf.exts = append(b.leaf.exts, usage(0), eku(serverAuth, clientAuth), san("IP:127.0.0.1", "DNS:localhost"), akid(keyID(b.rootKey)))
	return b
}

// Indexes of the default extensions in a leaf (first line) and in a CA (second line).
const (
	atUsage, atEKU, atSAN, atAKID = 0, 1, 2, 3
	atBasic, atCAUsage, atSKID    = 0, 1, 2
)

func (c *cert) without(at ...int) {
	for i := len(at) - 1; i >= 0; i-- { // `at` must be in ascending order
		c.exts = append(c.exts[:at[i]:at[i]], c.exts[at[i]+1:]...)
	}
}

// intermediate inserts an intermediate CA below the root and makes it the leaf's issuer.
func (b *fixture) intermediate(cn string) *cert {
	m := b.authority(cn, k("p256/"+cn), "root")
	b.leaf.issuer, b.signer = m.subject, m.key
	b.leaf.exts[atAKID] = akid(keyID(m.key))
	b.intermediates = append(b.intermediates, m)
	return m
}

func pems(certs ...*cert) (out string) {
	for _, c := range certs {
		out += block("CERTIFICATE", c.der)
	}
	return
}

func (b *fixture) finish(name string) *testCase {
	if b.root.der == nil {
		b.root.sign(b.rootKey)
	}
	for _, m := range b.intermediates {
		if m.der == nil {
			m.sign(b.rootKey)
		}
	}
	if b.leaf.der == nil {
		b.leaf.sign(b.signer)
	}
	if b.cas == nil {
		b.cas = []*cert{b.root}
	}
	return &testCase{name: name, host: b.host, cert: pems(append([]*cert{b.leaf}, b.intermediates...)...), key: b.leaf.key.text, ca: pems(b.cas...)}
}

type caseList struct {
	now  time.Time
	list []*testCase
}

func (m *caseList) add(name string, change func(*fixture)) *testCase {
	b := newFixture(m.now)
	change(b)
	c := b.finish(name)
	m.list = append(m.list, c)
	return c
}

func cases(now time.Time) []*testCase {
	m := &caseList{now: now}
	m.add("plain", func(b *fixture) {})
	m.keyKinds()
	m.signatures()
	m.identifiers()
	m.names()
	m.nameConstraints()
	m.usages()
	m.dates()
	m.chains()
	m.encodings()
	m.files()
	return m.list
}

func (m *caseList) keyKinds() {
	for _, kind := range []string{"rsa512", "rsa1023", "rsa1024", "rsa2048", "rsa3072", "rsa4096", "rsa8192", "rsa10240", "rsae3", "rsabige", "rsapss",
		"p224", "p384", "p521", "secp256k1", "brainpool", "explicit", "ed25519", "ed448", "x25519", "dsa"} {
		m.add("key-"+kind, func(b *fixture) { b.leaf.key = k(kind) })
	}
	for _, kind := range []string{"rsa1024", "rsa2048", "p224", "p384", "p521", "ed25519"} {
		m.add("root-key-"+kind, func(b *fixture) {
			b.rootKey = k(kind)
			b.root.key, b.signer = b.rootKey, b.rootKey
		})
	}
	m.add("root-key-other-kind", func(b *fixture) { // the signature algorithm does not match the root's key type
		b.root.key = k("rsa2048")
		b.root.sign(k("rsa2048"))
	})
}

func (m *caseList) signatures() {
	for _, alg := range slices.Sorted(maps.Keys(algorithms)) {
		if alg == "ed25519" {
			continue
		}
		m.add("signed-"+alg, func(b *fixture) {
			if !strings.HasPrefix(alg, "ec") {
				b.rootKey = k("rsa2048")
				b.root.key, b.signer = b.rootKey, b.rootKey
			}
			b.leaf.alg = alg
		})
	}
	for _, alg := range []string{"rsa-md5", "rsa-sha1", "ec-sha1"} {
		m.add("root-signed-"+alg, func(b *fixture) {
			if !strings.HasPrefix(alg, "ec") {
				b.rootKey = k("rsa2048")
				b.root.key, b.signer = b.rootKey, b.rootKey
			}
			b.root.alg = alg
		})
		m.add("middle-signed-"+alg, func(b *fixture) {
			if !strings.HasPrefix(alg, "ec") {
				b.rootKey = k("rsa2048")
				b.root.key = b.rootKey
			}
			b.intermediate("middle").alg = alg
		})
	}
	m.add("signature-broken", func(b *fixture) {
		b.leaf.sign(b.signer)
		b.leaf.der[len(b.leaf.der)-1] ^= 1
	})
	m.add("signature-of-another", func(b *fixture) { b.signer = k("p256/other") })
	m.add("signature-algorithms-differ", func(b *fixture) { b.leaf.innerAlg = "ec-sha384" })
}

func (m *caseList) identifiers() {
	m.add("self-issued-no-ids", func(b *fixture) { // subject equals issuer, but the leaf is not self-signed
		b.leaf.subject = b.root.subject
		b.leaf.without(atAKID)
		b.root.without(atSKID)
	})
	m.add("self-issued", func(b *fixture) { b.leaf.subject = b.root.subject })
	m.add("self-issued-leaf-id-only", func(b *fixture) {
		b.leaf.subject = b.root.subject
		b.root.without(atSKID)
	})
	m.add("self-issued-root-id-only", func(b *fixture) {
		b.leaf.subject = b.root.subject
		b.leaf.without(atAKID)
	})
	m.add("wrong-authority-id", func(b *fixture) { b.leaf.exts[atAKID] = akid([]byte{1, 2, 3, 4}) })
	m.add("no-authority-id", func(b *fixture) { b.leaf.without(atAKID) })
	m.add("authority-id-issuer-serial", func(b *fixture) { // identifies a certificate other than the root
		v := append(tlv(0xa1, general("DIR:nobody")), tlv(0x82, []byte{77})...)
		b.leaf.exts[atAKID] = ext(false, idAKID, tlv(0x30, v))
	})
	m.add("authority-id-critical", func(b *fixture) { b.leaf.exts[atAKID].Critical = true })
	m.add("subject-id-critical", func(b *fixture) { b.root.exts[atSKID].Critical = true })
	m.add("issuer-other-case", func(b *fixture) { b.leaf.issuer = name("ROOT") })
	m.add("issuer-other-string-type", func(b *fixture) {
		b.leaf.issuer = []byte(strings.Replace(string(b.leaf.issuer), "\x13\x04root", "\x0c\x04root", 1))
	})
	m.add("subject-empty", func(b *fixture) { b.leaf.subject = []byte{0x30, 0} })
	m.add("subject-bad-printable", func(b *fixture) {
		b.leaf.subject = []byte(strings.Replace(string(b.leaf.subject), "leaf", "le@f", 1))
	})
	m.add("subject-bad-utf8", func(b *fixture) {
		b.leaf.subject = []byte(strings.Replace(string(b.leaf.subject), "\x13\x04leaf", "\x0c\x04le\xfff", 1))
	})
}

func (m *caseList) names() {
	host := func(label, host string, items ...string) {
		m.add("name-"+label, func(b *fixture) {
			b.host = host
			if items == nil {
				b.leaf.subject = name(host)
				b.leaf.without(atSAN)
			} else {
				b.leaf.exts[atSAN] = san(items...)
			}
		})
	}
	host("common-only", "a.example")
	host("common-only-ip", "127.0.0.1")
	host("dns", "a.example", "DNS:a.example")
	host("dns-case", "A.Example", "DNS:a.eXample")
	host("dns-other", "a.example", "DNS:b.example", "DNS:c.example")
	host("dns-for-ip", "127.0.0.1", "DNS:127.0.0.1")
	host("ip-for-dns", "a.example", "IP:127.0.0.1")
	host("ip-other", "127.0.0.1", "IP:127.0.0.2", "IP:::1")
	host("ip6", "::1", "IP:::1")
	host("ip4-in-6", "127.0.0.1", "IPX:00000000000000000000ffff7f000001")
	host("ip-short", "127.0.0.1", "IPX:7f0001")
	host("ip-net", "127.0.0.1", "IPX:7f000001ffffff00")
	host("wildcard", "a.example.org", "DNS:*.example.org")
	host("wildcard-two-labels", "a.example", "DNS:*.example")
	host("wildcard-deeper", "a.b.example.org", "DNS:*.example.org")
	host("wildcard-itself", "example.org", "DNS:*.example.org")
	host("wildcard-part", "ab.example.org", "DNS:a*.example.org")
	host("wildcard-second", "a.b.example.org", "DNS:a.*.example.org")
	host("wildcard-alone", "localhost", "DNS:*")
	host("underscore", "a_b.example", "DNS:a_b.example")
	host("dash-first", "-a.example", "DNS:-a.example")
	host("dash-first-wildcard", "-a.example", "DNS:*.example")
	host("punycode", "xn--bcher-kva.example", "DNS:xn--bcher-kva.example")
	host("utf8", "a.example", "DNS:bücher.example", "DNS:a.example")
	host("dot-in-certificate", "a.example", "DNS:a.example.")
	host("dot-in-both", "a.example.", "DNS:a.example.")
	host("dot-in-host", "a.example.", "DNS:a.example")
	host("nul", "a.example", "DNS:a.example\x00.evil")
	host("space", "a.example", "DNS:a.example ")
	host("empty", "a.example", "DNS:")
	host("quote", "a.example", "DNS:b\"c\\d.example")
	host("uri-only", "a.example", "URI:https://a.example/")
	host("email-only", "a.example", "EMAIL:me@a.example")
	host("directory-only", "a.example", "DIR:a.example")
	host("uri-bad-escape", "a.example", "DNS:a.example", "URI:https://a.example/%zz")
	host("uri-bad-host", "a.example", "DNS:a.example", "URI:https://a..example/")
	host("uri-no-scheme", "a.example", "DNS:a.example", "URI::nothing")
	host("uri-control", "a.example", "DNS:a.example", "URI:https://a/\x01")
	host("uri-spiffe", "a.example", "DNS:a.example", "URI:spiffe://cluster.local/ns/a/sa/b")
	host("uri-urn", "a.example", "DNS:a.example", "URI:urn:uuid:1234")
	host("email-bad", "a.example", "DNS:a.example", "EMAIL:\xff@a")
	host("id", "a.example", "DNS:a.example", "ID:")
	m.add("name-directory-only-critical", func(b *fixture) {
		b.leaf.exts[atSAN] = san("DIR:a")
		b.leaf.exts[atSAN].Critical = true
	})
	m.add("name-empty-list", func(b *fixture) { b.leaf.exts[atSAN] = ext(false, idSAN, []byte{0x30, 0}) })
	m.add("name-not-a-list", func(b *fixture) { b.leaf.exts[atSAN] = ext(false, idSAN, []byte{4, 0}) })
	m.add("name-many", func(b *fixture) {
		var many []string
		for i := range 101 {
			many = append(many, "DNS:n"+string(rune('a'+i/10))+string(rune('0'+i%10)))
		}
		b.host, b.leaf.exts[atSAN] = "a.example", san(many...)
	})
}

func (m *caseList) nameConstraints() {
	for _, c := range []struct {
		name, host          string
		names               []string
		permitted, excluded []string
	}{
		{"dns-in", "a.example", []string{"DNS:a.example"}, []string{"DNS:example"}, nil},
		{"dns-same", "a.example", []string{"DNS:A.example"}, []string{"DNS:a.eXample"}, nil},
		{"dns-dot", "a.example", []string{"DNS:a.example"}, []string{"DNS:.example"}, nil},
		{"dns-dot-same", "a.example", []string{"DNS:a.example"}, []string{"DNS:.a.example"}, nil},
		{"dns-out", "a.example", []string{"DNS:a.example"}, []string{"DNS:ample", "DNS:example.org"}, nil},
		{"dns-one-out", "a.example", []string{"DNS:a.example", "DNS:a.org"}, []string{"DNS:example"}, nil},
		{"dns-excluded", "a.example", []string{"DNS:a.example"}, nil, []string{"DNS:example"}},
		{"dns-not-excluded", "a.example", []string{"DNS:a.example"}, nil, []string{"DNS:b.example"}},
		{"dns-both", "a.b.example", []string{"DNS:a.b.example"}, []string{"DNS:example"}, []string{"DNS:b.example"}},
		{"dns-all-excluded", "a.example", []string{"DNS:a.example"}, nil, []string{"DNS:"}},
		{"dns-all-permitted", "a.example", []string{"DNS:a.example"}, []string{"DNS:"}, nil},
		{"wildcard-excluded", "b.example", []string{"DNS:*.example"}, nil, []string{"DNS:a.example"}},
		{"wildcard-in", "b.example", []string{"DNS:*.example"}, []string{"DNS:example"}, nil},
		{"wildcard-permitted-one", "a.example", []string{"DNS:*.example"}, []string{"DNS:a.example"}, nil},
		{"dns-for-ip", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"DNS:example"}, nil},
		{"dns-bad-name", "a.example", []string{"DNS:a.example", "DNS:b."}, []string{"DNS:example", "DNS:b"}, nil},
		{"dns-bad", "a.example", []string{"DNS:a.example"}, []string{"DNS:example."}, nil},
		{"ip-in", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"IPX:7f000000ff000000"}, nil},
		{"ip-out", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"IPX:0a000000ff000000"}, nil},
		{"ip-excluded", "127.0.0.1", []string{"IP:127.0.0.1"}, nil, []string{"IPX:7f000000ff000000"}},
		{"ip-6-only", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"IPX:0000000000000000000000000000000000000000000000000000000000000000"}, nil},
		{"ip-bad-mask", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"IPX:7f000000ff00ff00"}, nil},
		{"ip-bad-length", "127.0.0.1", []string{"IP:127.0.0.1"}, []string{"IPX:7f000001"}, nil},
		{"email-domain", "a.example", []string{"DNS:a.example", "EMAIL:me@a.example"}, []string{"EMAIL:a.example"}, nil},
		{"email-one", "a.example", []string{"DNS:a.example", "EMAIL:me@A.example"}, []string{"EMAIL:me@a.example"}, nil},
		{"email-out", "a.example", []string{"DNS:a.example", "EMAIL:you@a.example"}, []string{"EMAIL:me@a.example"}, nil},
		{"email-excluded", "a.example", []string{"DNS:a.example", "EMAIL:me@b.a.example"}, nil, []string{"EMAIL:.a.example"}},
		{"email-bad-name", "a.example", []string{"DNS:a.example", "EMAIL:nobody"}, []string{"EMAIL:a.example"}, nil},
		{"email-bad", "a.example", []string{"DNS:a.example"}, []string{"EMAIL:@a"}, nil},
		{"uri-in", "a.example", []string{"DNS:a.example", "URI:https://a.example:80/x"}, []string{"URI:a.example"}, nil},
		{"uri-out", "a.example", []string{"DNS:a.example", "URI:https://b.org/x"}, []string{"URI:.example"}, nil},
		{"uri-ip", "a.example", []string{"DNS:a.example", "URI:https://127.0.0.1/"}, []string{"URI:.example"}, nil},
		{"uri-no-host", "a.example", []string{"DNS:a.example", "URI:urn:x"}, []string{"URI:.example"}, nil},
		{"uri-bad", "a.example", []string{"DNS:a.example"}, []string{"URI:127.0.0.1"}, nil},
		{"directory", "a.example", []string{"DNS:a.example"}, []string{"DIR:x"}, nil},
		{"empty", "a.example", []string{"DNS:a.example"}, nil, nil},
	} {
		m.add("constraint-"+c.name, func(b *fixture) {
			b.host, b.leaf.exts[atSAN] = c.host, san(c.names...)
			b.root.exts = append(b.root.exts, constraints(c.permitted, c.excluded))
		})
	}
	m.add("constraint-directory-not-critical", func(b *fixture) {
		e := constraints([]string{"DIR:x"}, nil)
		e.Critical = false
		b.root.exts = append(b.root.exts, e)
	})
	m.add("constraint-no-names", func(b *fixture) {
		b.leaf.without(atSAN)
		b.host = ""
		b.root.exts = append(b.root.exts, constraints([]string{"DNS:example"}, nil))
	})
	m.add("constraint-middle", func(b *fixture) {
		c := b.intermediate("middle")
		c.exts = append(c.exts, constraints([]string{"DNS:example"}, nil))
	})
	m.add("constraint-on-middle", func(b *fixture) {
		c := b.intermediate("middle")
		c.exts = append(c.exts, san("DNS:elsewhere"))
		b.root.exts = append(b.root.exts, constraints([]string{"DNS:localhost"}, nil))
	})
	m.add("constraint-in-leaf", func(b *fixture) { b.leaf.exts = append(b.leaf.exts, constraints([]string{"DNS:example"}, nil)) })
}

func (m *caseList) usages() {
	lists := map[string][]asn1.ObjectIdentifier{"server": {serverAuth}, "client": {clientAuth}, "any": {anyUsage},
		"other": {codeSigning}, "unknown": {{1, 2, 3, 4}}, "unknown-and-server": {{1, 2, 3, 4}, serverAuth}, "empty": {}}
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		ids := lists[name]
		m.add("usage-"+name, func(b *fixture) { b.leaf.exts[atEKU] = eku(ids...) })
		m.add("usage-of-middle-"+name, func(b *fixture) {
			c := b.intermediate("middle")
			c.exts = append(c.exts, eku(ids...))
		})
		m.add("usage-of-root-"+name, func(b *fixture) { b.root.exts = append(b.root.exts, eku(ids...)) })
	}
	m.add("usage-none", func(b *fixture) { b.leaf.without(atEKU) })
	m.add("usage-critical", func(b *fixture) { b.leaf.exts[atEKU].Critical = true })
	m.add("key-usage-none", func(b *fixture) { b.leaf.without(atUsage) })
	m.add("key-usage-other", func(b *fixture) { b.leaf.exts[atUsage] = usage(2) })
	m.add("key-usage-sign-only", func(b *fixture) { b.leaf.exts[atUsage] = usage(5) })
	m.add("key-usage-zero", func(b *fixture) { b.leaf.exts[atUsage] = usage() })
	m.add("key-usage-other-rsa", func(b *fixture) {
		b.leaf.key = k("rsa2048")
		b.leaf.exts[atUsage] = usage(2)
	})
	m.add("root-no-key-usage", func(b *fixture) { b.root.without(atCAUsage) })
	m.add("root-key-usage-zero", func(b *fixture) { b.root.exts[atCAUsage] = usage() })
	m.add("root-cannot-sign", func(b *fixture) { b.root.exts[atCAUsage] = usage(0, 6) })
	m.add("root-no-basic", func(b *fixture) { b.root.without(atBasic) })
	m.add("root-no-authority", func(b *fixture) { b.root.exts[atBasic] = basic(false, -1) })
	m.add("root-path-0", func(b *fixture) { b.root.exts[atBasic] = basic(true, 0) })
	m.add("root-path-0-with-middle", func(b *fixture) {
		b.root.exts[atBasic] = basic(true, 0)
		b.intermediate("middle")
	})
	m.add("root-path-1-with-middle", func(b *fixture) {
		b.root.exts[atBasic] = basic(true, 1)
		b.intermediate("middle")
	})
	m.add("middle-cannot-sign", func(b *fixture) { b.intermediate("middle").exts[atCAUsage] = usage(0) })
	m.add("middle-no-basic", func(b *fixture) { b.intermediate("middle").without(atBasic) })
	m.add("middle-no-authority", func(b *fixture) { b.intermediate("middle").exts[atBasic] = basic(false, -1) })
	m.add("leaf-path-0", func(b *fixture) { b.leaf.exts = append(b.leaf.exts, basic(true, 0)) })
	m.add("leaf-path-without-authority", func(b *fixture) { b.leaf.exts = append(b.leaf.exts, basic(false, 0)) })
	m.add("leaf-path-negative", func(b *fixture) {
		b.leaf.exts = append(b.leaf.exts, ext(true, idBasic, []byte{0x30, 6, 1, 1, 0xff, 2, 1, 0xff}))
	})
	for _, critical := range []bool{false, true} {
		n := map[bool]string{false: "", true: "-critical"}[critical]
		m.add("extension-unknown"+n, func(b *fixture) { b.leaf.exts = append(b.leaf.exts, ext(critical, []int{1, 2, 3, 4}, []byte{5, 0})) })
		m.add("extension-unknown-in-root"+n, func(b *fixture) { b.root.exts = append(b.root.exts, ext(critical, []int{1, 2, 3, 4}, []byte{5, 0})) })
	}
	m.add("extension-unknown-in-middle-critical", func(b *fixture) {
		c := b.intermediate("middle")
		c.exts = append(c.exts, ext(true, []int{1, 2, 3, 4}, []byte{5, 0}))
	})
	m.add("extension-twice", func(b *fixture) { b.leaf.exts = append(b.leaf.exts, san("DNS:b")) })
	policy := ext(false, idPolicies, [][]asn1.ObjectIdentifier{{{1, 2, 3}}})
	m.add("policy", func(b *fixture) { b.leaf.exts = append(b.leaf.exts, policy) })
	m.add("policy-critical", func(b *fixture) {
		p := policy
		p.Critical = true
		b.leaf.exts = append(b.leaf.exts, p)
	})
	m.add("policy-twice", func(b *fixture) {
		b.leaf.exts = append(b.leaf.exts, ext(false, idPolicies, [][]asn1.ObjectIdentifier{{{1, 2, 3}}, {{1, 2, 3}}}))
	})
	demand := ext(true, idPolicyConstraints, []byte{0x30, 3, 0x80, 1, 0})
	m.add("policy-demanded", func(b *fixture) {
		c := b.intermediate("middle")
		c.exts = append(c.exts, demand, policy)
	})
	m.add("policy-demanded-and-there", func(b *fixture) {
		c := b.intermediate("middle")
		c.exts = append(c.exts, demand, policy)
		b.leaf.exts = append(b.leaf.exts, policy)
	})
	m.add("policy-demanded-by-root", func(b *fixture) { b.root.exts = append(b.root.exts, demand) })
}

func (m *caseList) dates() {
	day := 24 * time.Hour
	m.add("expired", func(b *fixture) { b.leaf.to = m.now.Add(-time.Hour) })
	m.add("expires-now", func(b *fixture) { b.leaf.to = m.now })
	m.add("not-yet", func(b *fixture) { b.leaf.from = m.now.Add(day) })
	m.add("begins-now", func(b *fixture) { b.leaf.from = m.now })
	m.add("expired-other-name", func(b *fixture) {
		b.leaf.to = m.now.Add(-time.Hour)
		b.host = "a.example"
	})
	m.add("root-expired", func(b *fixture) { b.root.to = m.now.Add(-time.Hour) })
	m.add("root-not-yet", func(b *fixture) { b.root.from = m.now.Add(day) })
	m.add("middle-expired", func(b *fixture) { b.intermediate("middle").to = m.now.Add(-time.Hour) })
	m.add("year-9999", func(b *fixture) { b.leaf.to = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) })
	m.add("year-1950", func(b *fixture) { b.leaf.from = time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC) })
	m.add("dates-swapped", func(b *fixture) { b.leaf.from, b.leaf.to = b.leaf.to, b.leaf.from })
	m.add("date-bad", func(b *fixture) {
		b.leaf.sign(b.signer)
		b.leaf.der = []byte(strings.Replace(string(b.leaf.der), "Z\x18\x0f2", "z\x18\x0f2", 1))
	})
}

func (m *caseList) chains() {
	m.add("middle", func(b *fixture) { b.intermediate("middle") })
	m.add("middle-missing", func(b *fixture) {
		b.intermediate("middle")
		b.intermediates = nil
	})
	m.add("middle-in-pool-only", func(b *fixture) {
		b.cas = []*cert{b.intermediate("middle").sign(b.rootKey)}
	})
	m.add("middle-and-root-in-file", func(b *fixture) {
		b.intermediate("middle")
		b.intermediates = append(b.intermediates, b.root)
	})
	two := func(b *fixture) (upper, lower *cert) {
		upper = b.intermediate("upper").sign(b.rootKey)
		lower = b.intermediate("lower")
		lower.issuer = upper.subject
		lower.sign(upper.key)
		return
	}
	m.add("two-middles", func(b *fixture) {
		u, l := two(b)
		b.intermediates = []*cert{l, u}
	})
	m.add("two-middles-unordered", func(b *fixture) { two(b) })
	m.add("two-middles-path-0", func(b *fixture) {
		u := b.intermediate("upper")
		u.exts[atBasic] = basic(true, 0)
		u.sign(b.rootKey)
		l := b.intermediate("lower")
		l.issuer = u.subject
		l.sign(u.key)
	})
	m.add("stranger-between", func(b *fixture) {
		s := b.certificate("stranger", k("p256/stranger"), "nobody").sign(k("p256/nobody"))
		b.intermediate("middle")
		b.intermediates = append([]*cert{s}, b.intermediates...)
	})
	m.add("bad-stranger-between", func(b *fixture) {
		s := b.certificate("stranger", k("secp256k1"), "nobody").sign(k("p256/nobody"))
		b.intermediates = []*cert{s}
	})
	m.add("root-cross-signed", func(b *fixture) { // the pool has a different root, which cross-signs this one
		other := b.authority("other", k("p256/other"), "other").sign(k("p256/other"))
		cross := b.authority("root", b.rootKey, "other").sign(k("p256/other"))
		b.cas, b.intermediates = []*cert{other}, []*cert{cross}
	})
	m.add("root-twins", func(b *fixture) { // an old root with the same name comes first
		old := b.authority("root", k("p256/old"), "root").sign(k("p256/old"))
		b.cas = []*cert{old, b.root.sign(b.rootKey)}
	})
	m.add("root-twins-no-ids", func(b *fixture) {
		old := b.authority("root", k("p256/old"), "root")
		old.without(atSKID)
		b.leaf.without(atAKID)
		b.cas = []*cert{old.sign(k("p256/old")), b.root.sign(b.rootKey)}
	})
	m.add("root-twin-expired", func(b *fixture) { // the root was renewed with the same key
		old := b.authority("root", b.rootKey, "root")
		old.to = m.now.Add(-time.Hour)
		b.cas = []*cert{old.sign(b.rootKey), b.root.sign(b.rootKey)}
	})
	m.add("middle-twin-expired", func(b *fixture) {
		c := b.intermediate("middle")
		old := *c
		old.to = m.now.Add(-time.Hour)
		b.intermediates = []*cert{old.sign(b.rootKey), c}
	})
	m.add("middle-twin-of-unknown", func(b *fixture) { // only one of the two paths reaches the root
		c := b.intermediate("middle")
		other := *c
		other.issuer = name("nobody")
		b.intermediates = []*cert{other.sign(k("p256/nobody")), c}
	})
	m.add("middle-twin-wrong-usage", func(b *fixture) {
		c := b.intermediate("middle")
		other := *c
		other.exts = append(append(other.exts[:0:0], c.exts...), eku(codeSigning))
		b.intermediates = []*cert{other.sign(b.rootKey), c}
	})
	selfSigned := func(b *fixture, isCA bool) {
		b.leaf.issuer, b.signer = b.leaf.subject, b.leaf.key
		b.leaf.exts[atAKID] = basic(isCA, -1)
		b.leaf.exts[atUsage] = usage(0, 5)
	}
	m.add("self-signed", func(b *fixture) { selfSigned(b, false) })
	m.add("self-signed-authority", func(b *fixture) { selfSigned(b, true) })
	m.add("self-signed-in-pool", func(b *fixture) {
		selfSigned(b, false)
		b.cas = []*cert{b.leaf.sign(b.signer)}
	})
	m.add("self-signed-authority-in-pool", func(b *fixture) {
		selfSigned(b, true)
		b.cas = []*cert{b.leaf.sign(b.signer)}
	})
	m.add("self-signed-in-pool-expired", func(b *fixture) {
		selfSigned(b, false)
		b.leaf.to = m.now.Add(-time.Hour)
		b.cas = []*cert{b.leaf.sign(b.signer)}
	})
	m.add("self-signed-in-pool-wrong-usage", func(b *fixture) {
		selfSigned(b, false)
		b.leaf.exts[atEKU] = eku(codeSigning)
		b.cas = []*cert{b.leaf.sign(b.signer)}
	})
	m.add("self-signed-sha1-in-pool", func(b *fixture) {
		selfSigned(b, true)
		b.leaf.alg = "ec-sha1"
		b.cas = []*cert{b.leaf.sign(b.signer)}
	})
	m.add("leaf-in-pool", func(b *fixture) { b.cas = []*cert{b.leaf.sign(b.signer)} })
	m.add("leaf-renewed-in-pool", func(b *fixture) { // the pool has a different leaf with the same key
		old := *b.leaf
		old.serial = serialOf(5)
		b.cas = []*cert{old.sign(b.signer)}
	})
	m.add("other-root", func(b *fixture) {
		b.cas = []*cert{b.authority("other", k("p256/other"), "other").sign(k("p256/other"))}
	})
	m.add("leaf-signs-leaf", func(b *fixture) {
		parent := b.certificate("parent", k("p256/parent"), "root")
		parent.exts = b.leaf.exts
		b.leaf.issuer, b.signer = parent.subject, parent.key
		b.intermediates = []*cert{parent.sign(b.rootKey)}
	})
	m.add("loop", func(b *fixture) {
		x, y := b.authority("x", k("p256/x"), "y").sign(k("p256/y")), b.authority("y", k("p256/y"), "x").sign(k("p256/x"))
		b.leaf.issuer, b.signer = x.subject, x.key
		b.intermediates = []*cert{x, y}
	})
	m.add("many-middles-of-one-name", func(b *fixture) { // exceeds Go's limit on signature checks
		c := b.intermediate("middle")
		for i := range 101 {
			other := *c
			other.key = k("p256/x")
			other.serial = serialOf(int64(i + 2))
			other.exts = c.exts[:1]
			b.intermediates = append([]*cert{other.sign(b.rootKey)}, b.intermediates...)
		}
	})
}

func (m *caseList) encodings() {
	m.add("version-1", func(b *fixture) {
		b.leaf.version, b.leaf.exts = 1, nil
		b.host = ""
	})
	m.add("version-1-with-extensions", func(b *fixture) { b.leaf.version = 1 })
	m.add("version-1-root", func(b *fixture) { b.root.version, b.root.exts = 1, nil })
	m.add("version-1-middle", func(b *fixture) {
		c := b.intermediate("middle")
		c.version, c.exts = 1, nil
	})
	m.add("version-4", func(b *fixture) { b.leaf.version = 4 })
	m.add("serial-negative", func(b *fixture) { b.leaf.serial = []byte{0x80} })
	m.add("serial-zero", func(b *fixture) { b.leaf.serial = []byte{0} })
	m.add("serial-long", func(b *fixture) { b.leaf.serial = []byte("0123456789012345678901234567890123456789") })
	m.add("serial-padded", func(b *fixture) { b.leaf.serial = []byte{0, 1} })
	m.add("serial-negative-in-root", func(b *fixture) { b.root.serial = []byte{0x80} })
	m.add("trailing-bytes", func(b *fixture) {
		b.leaf.sign(b.signer)
		b.leaf.der = append(b.leaf.der, 0)
	})
	m.add("cut-short", func(b *fixture) {
		b.leaf.sign(b.signer)
		b.leaf.der = b.leaf.der[:len(b.leaf.der)-1]
	})
}

func (m *caseList) files() {
	file := func(name string, change func(c *testCase)) { change(m.add("file-"+name, func(*fixture) {})) }
	rsaCase := func(name string, change func(c *testCase, k *key)) {
		change(m.add("file-"+name, func(b *fixture) { b.leaf.key = k("rsa2048") }), k("rsa2048"))
	}
	leafKey := k("p256/leaf")
	junk := "Subject: somebody\nnothing to read here\n\n"
	file("text-around", func(c *testCase) {
		c.cert, c.key, c.ca = junk+c.cert+junk, junk+c.key+junk, junk+c.ca+junk
	})
	file("carriage-returns", func(c *testCase) {
		cr := func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }
		c.cert, c.key, c.ca = cr(c.cert), cr(c.key), cr(c.ca)
	})
	file("spaces-at-ends", func(c *testCase) { c.cert = strings.ReplaceAll(c.cert, "\n", " \n") })
	file("indented", func(c *testCase) { c.cert = "  " + strings.ReplaceAll(c.cert, "\n", "\n  ") + "\n" })
	file("one-line", func(c *testCase) {
		b, _ := pem.Decode([]byte(c.cert))
		all := strings.Split(block("CERTIFICATE", b.Bytes), "\n")
		c.cert = all[0] + "\n" + strings.Join(all[1:len(all)-2], "") + "\n" + all[len(all)-2] + "\n"
	})
	file("headers", func(c *testCase) {
		b, _ := pem.Decode([]byte(c.cert))
		b.Headers = map[string]string{"Name": "leaf"}
		c.cert = string(pem.EncodeToMemory(b))
	})
	file("trusted-certificate", func(c *testCase) { c.cert = strings.ReplaceAll(c.cert, "CERTIFICATE", "TRUSTED CERTIFICATE") })
	file("x509-certificate", func(c *testCase) { c.cert = strings.ReplaceAll(c.cert, "CERTIFICATE", "X509 CERTIFICATE") })
	file("not-base64", func(c *testCase) { c.cert = strings.Replace(c.cert, "MII", "M*I", 1) })
	file("not-base64-first", func(c *testCase) { c.cert = strings.Replace(c.cert, "MII", "M*I", 1) + c.cert })
	file("no-end", func(c *testCase) { c.cert = strings.Replace(c.cert, "-----END CERTIFICATE-----", "", 1) })
	file("empty-cert", func(c *testCase) { c.cert = "" })
	file("empty-key", func(c *testCase) { c.key = "" })
	file("empty-ca", func(c *testCase) { c.ca = "" })
	file("der", func(c *testCase) { c.ca = "0\x82 no PEM\n" })
	file("key-in-cert", func(c *testCase) { c.cert = c.key + c.cert })
	file("cert-in-key", func(c *testCase) { c.key = c.cert + c.key })
	file("key-twice", func(c *testCase) { c.key = k("p256/other").text + c.key })
	file("key-of-another", func(c *testCase) { c.key = k("p256/other").text })
	file("key-of-another-kind", func(c *testCase) { c.key = k("rsa2048").text })
	file("key-of-another-curve", func(c *testCase) { c.key = k("p384").text })
	file("key-sec1", func(c *testCase) {
		c.key = block("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(leafKey.signer.(*ecdsa.PrivateKey))))
	})
	file("key-sec1-with-parameters", func(c *testCase) { c.key = openssl(c.key, "ec", "-in", "/dev/stdin") })
	file("key-parameters-first", func(c *testCase) {
		c.key = block("EC PARAMETERS", must(asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}))) + c.key
	})
	file("key-wrong-type", func(c *testCase) { // Go tries all key formats regardless of the PEM type
		c.key = strings.ReplaceAll(c.key, "PRIVATE KEY", "RSA PRIVATE KEY")
	})
	file("key-strange-type", func(c *testCase) { c.key = strings.ReplaceAll(c.key, "PRIVATE KEY", "MY PRIVATE KEY") })
	file("key-type-without-space", func(c *testCase) { c.key = strings.ReplaceAll(c.key, "PRIVATE KEY", "XPRIVATE KEY") })
	file("key-locked", func(c *testCase) {
		c.key = openssl(c.key, "pkcs8", "-topk8", "-passout", "pass:secret")
	})
	file("key-locked-sec1", func(c *testCase) {
		c.key = openssl(c.key, "ec", "-aes128", "-passout", "pass:secret", "-in", "/dev/stdin")
	})
	file("key-trailing-bytes", func(c *testCase) {
		b, _ := pem.Decode([]byte(c.key))
		c.key = block("PRIVATE KEY", append(b.Bytes, 0))
	})
	rsaCase("key-pkcs1", func(c *testCase, k *key) {
		c.key = block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(k.signer.(*rsa.PrivateKey)))
	})
	rsaCase("key-pkcs1-locked", func(c *testCase, k *key) {
		c.key = openssl(c.key, "rsa", "-traditional", "-aes128", "-passout", "pass:secret", "-in", "/dev/stdin")
	})
	file("ca-and-key", func(c *testCase) { c.ca += c.key })
	file("ca-one-bad", func(c *testCase) { c.ca += block("CERTIFICATE", []byte{0x30, 0}) })
	m.add("file-ca-one-unknown-curve", func(b *fixture) {
		s := b.authority("strange", k("secp256k1"), "root").sign(b.rootKey)
		b.cas = []*cert{b.root.sign(b.rootKey), s}
	})
	m.add("file-ca-one-unknown-key", func(b *fixture) {
		s := b.authority("root", k("ed448"), "root").sign(b.rootKey)
		b.cas = []*cert{s, b.root.sign(b.rootKey)}
	})
	file("ca-twice", func(c *testCase) { c.ca += c.ca })
}
