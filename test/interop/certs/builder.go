// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"os/exec"
	"strings"
	"time"
)

// Certificates are put together field by field: crypto/x509 would not make most of the bad ones.

type key struct {
	signer crypto.Signer // nil: made by openssl, of a kind that Go does not know
	text   string        // PEM
	spki   []byte
}

type cert struct {
	version         int // 0: 3
	serial          []byte
	alg             string // of the signature; "": what fits the signer's key
	innerAlg        string // other than alg
	issuer, subject []byte
	from, to        time.Time
	key             *key
	exts            []pkix.Extension
	der             []byte
}

var keys = map[string]*key{}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func openssl(stdin string, args ...string) string {
	cmd := exec.Command("openssl", args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.Output()
	if err != nil {
		panic(fmt.Sprint("openssl ", args, ": ", err))
	}
	return string(out)
}

// The key of a name: a kind, and behind a slash whatever tells two of a kind apart.
func k(name string) *key {
	if keys[name] != nil {
		return keys[name]
	}
	kind, _, _ := strings.Cut(name, "/")
	curves := map[string]elliptic.Curve{"p224": elliptic.P224(), "p256": elliptic.P256(), "p384": elliptic.P384(), "p521": elliptic.P521()}
	exotic := map[string][]string{
		"secp256k1": {"-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:secp256k1"},
		"brainpool": {"-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:brainpoolP256r1"},
		"explicit":  {"-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-pkeyopt", "ec_param_enc:explicit"},
		"ed448":     {"-algorithm", "ED448"},
		"rsapss":    {"-algorithm", "RSA-PSS", "-pkeyopt", "rsa_keygen_bits:2048"},
		"rsa512":    {"-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:512"},
		"rsa1023":   {"-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:1023"},
		"rsae3":     {"-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-pkeyopt", "rsa_keygen_pubexp:3"},
		"rsabige":   {"-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-pkeyopt", "rsa_keygen_pubexp:4294967297"},
		"x25519":    {"-algorithm", "X25519"},
	}
	out := &key{}
	var bits int
	switch {
	case curves[kind] != nil:
		out.signer = must(ecdsa.GenerateKey(curves[kind], rand.Reader))
	case kind == "ed25519":
		_, priv, err := ed25519.GenerateKey(rand.Reader)
		out.signer = must(priv, err)
	case kind == "dsa":
		params := openssl("", "genpkey", "-genparam", "-algorithm", "DSA", "-pkeyopt", "dsa_paramgen_bits:1024")
		out.text = openssl(params, "genpkey", "-paramfile", "/dev/stdin")
	case kind == "rsa8192":
		out.signer = largeKey("modp_4096", "ffdhe4096")
	case kind == "rsa10240":
		out.signer = largeKey("ffdhe4096", "ffdhe6144")
	case exotic[kind] != nil:
		out.text = openssl("", append([]string{"genpkey"}, exotic[kind]...)...)
	default:
		must(fmt.Sscanf(kind, "rsa%d", &bits))
		out.signer = must(rsa.GenerateKey(rand.Reader, bits))
	}
	if out.signer != nil {
		out.text = block("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(out.signer)))
		out.spki = must(x509.MarshalPKIXPublicKey(out.signer.Public()))
	} else {
		b, _ := pem.Decode([]byte(openssl(out.text, "pkey", "-pubout")))
		out.spki = b.Bytes
	}
	keys[name] = out
	return out
}

// Large primes take minutes to find.  These are known to everybody, which is good enough here.
func largeKey(groups ...string) *rsa.PrivateKey {
	one := big.NewInt(1)
	key := &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: one, E: 65537}}
	phi := one
	for _, g := range groups {
		b, _ := pem.Decode([]byte(openssl("", "genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:"+g)))
		var params struct{ P, G *big.Int }
		must(asn1.Unmarshal(b.Bytes, &params))
		key.Primes = append(key.Primes, params.P)
		key.N = new(big.Int).Mul(key.N, params.P)
		phi = new(big.Int).Mul(phi, new(big.Int).Sub(params.P, one))
	}
	key.D = new(big.Int).ModInverse(big.NewInt(65537), phi)
	key.Precompute()
	return key
}

// ---- names, extensions ----

func name(cn string) []byte {
	return must(asn1.Marshal(pkix.Name{CommonName: cn}.ToRDNSequence()))
}

func ext(critical bool, id []int, value any) pkix.Extension {
	raw, ok := value.([]byte)
	if !ok {
		raw = must(asn1.Marshal(value))
	}
	return pkix.Extension{Id: id, Critical: critical, Value: raw}
}

var (
	idSKID, idUsage, idSAN, idBasic = []int{2, 5, 29, 14}, []int{2, 5, 29, 15}, []int{2, 5, 29, 17}, []int{2, 5, 29, 19}
	idNames, idPolicies, idAKID     = []int{2, 5, 29, 30}, []int{2, 5, 29, 32}, []int{2, 5, 29, 35}
	idPolicyConstraints, idEKU      = []int{2, 5, 29, 36}, []int{2, 5, 29, 37}
	serverAuth, clientAuth          = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}, asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	anyUsage, codeSigning           = asn1.ObjectIdentifier{2, 5, 29, 37, 0}, asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 3}
)

func keyID(k *key) []byte {
	sum := sha1.Sum(k.spki)
	return sum[:]
}

func skid(id []byte) pkix.Extension { return ext(false, idSKID, id2octets(id)) }
func akid(id []byte) pkix.Extension {
	return ext(false, idAKID, append([]byte{0x30, byte(len(id) + 2), 0x80, byte(len(id))}, id...))
}
func id2octets(id []byte) []byte { return append([]byte{4, byte(len(id))}, id...) }

func basic(isCA bool, pathLen int) pkix.Extension {
	if pathLen < 0 {
		return ext(true, idBasic, struct {
			IsCA bool `asn1:"optional"`
		}{isCA})
	}
	return ext(true, idBasic, struct {
		IsCA bool `asn1:"optional"`
		Len  int
	}{isCA, pathLen})
}

// Bits as in RFC 5280: digitalSignature 0, keyCertSign 5, cRLSign 6.
func usage(bits ...int) pkix.Extension {
	b := []byte{0}
	for _, n := range bits {
		b[0] |= 0x80 >> n
	}
	return ext(true, idUsage, asn1.BitString{Bytes: b, BitLength: 8})
}

func eku(ids ...asn1.ObjectIdentifier) pkix.Extension { return ext(false, idEKU, ids) }

// "DNS:a", "IP:1.2.3.4" (or bytes in hex: "IPX:7f0001"), "URI:", "EMAIL:", "DIR:"; "RAW:" is a DNS name of these bytes.
func general(item string) []byte {
	kind, text, _ := strings.Cut(item, ":")
	value := []byte(text)
	tag := map[string]byte{"DNS": 0x82, "EMAIL": 0x81, "URI": 0x86, "IP": 0x87, "IPX": 0x87, "ID": 0x88}[kind]
	switch kind {
	case "IP":
		value = ipBytes(text)
	case "IPX":
		must(fmt.Sscanf(text, "%x", &value))
	case "ID":
		value = []byte{0x2a, 3, 4}
	case "DIR":
		tag, value = 0xa4, name(text)
	}
	return tlv(tag, value)
}

func tlv(tag byte, value []byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Class: int(tag >> 6), IsCompound: tag&0x20 != 0, Tag: int(tag & 0x1f), Bytes: value}))
}

func generals(items ...string) []byte {
	var all []byte
	for _, i := range items {
		all = append(all, general(i)...)
	}
	return all
}

func san(items ...string) pkix.Extension { return ext(false, idSAN, tlv(0x30, generals(items...))) }

func constraints(permitted, excluded []string) pkix.Extension {
	var all []byte
	for i, list := range [][]string{permitted, excluded} {
		var trees []byte
		for _, item := range list {
			trees = append(trees, tlv(0x30, general(item))...)
		}
		if len(list) > 0 {
			all = append(all, tlv(0xa0+byte(i), trees)...)
		}
	}
	return ext(true, idNames, tlv(0x30, all))
}

// ---- signing ----

type algorithm struct {
	oid  asn1.ObjectIdentifier
	hash crypto.Hash
	null bool
	salt int // PSS
}

func rsaOID(n int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, n} }
func ecOID(n ...int) asn1.ObjectIdentifier {
	return append(asn1.ObjectIdentifier{1, 2, 840, 10045, 4}, n...)
}

var algorithms = map[string]algorithm{
	"rsa-md5": {rsaOID(4), crypto.MD5, true, 0}, "rsa-sha1": {rsaOID(5), crypto.SHA1, true, 0},
	"rsa-sha224": {rsaOID(14), crypto.SHA224, true, 0}, "rsa-sha256": {rsaOID(11), crypto.SHA256, true, 0},
	"rsa-sha384": {rsaOID(12), crypto.SHA384, true, 0}, "rsa-sha512": {rsaOID(13), crypto.SHA512, true, 0},
	"pss-sha1": {rsaOID(10), crypto.SHA1, true, 20}, "pss-sha256": {rsaOID(10), crypto.SHA256, true, 32},
	"pss-sha384": {rsaOID(10), crypto.SHA384, true, 48}, "pss-sha512": {rsaOID(10), crypto.SHA512, true, 64},
	"pss-salt20": {rsaOID(10), crypto.SHA256, true, 20},
	"ec-sha1":    {ecOID(1), crypto.SHA1, false, 0}, "ec-sha224": {ecOID(3, 1), crypto.SHA224, false, 0},
	"ec-sha256": {ecOID(3, 2), crypto.SHA256, false, 0}, "ec-sha384": {ecOID(3, 3), crypto.SHA384, false, 0},
	"ec-sha512": {ecOID(3, 4), crypto.SHA512, false, 0}, "ed25519": {asn1.ObjectIdentifier{1, 3, 101, 112}, 0, false, 0},
}

var hashOIDs = map[crypto.Hash]asn1.ObjectIdentifier{crypto.SHA1: {1, 3, 14, 3, 2, 26}, crypto.SHA256: {2, 16, 840, 1, 101, 3, 4, 2, 1},
	crypto.SHA384: {2, 16, 840, 1, 101, 3, 4, 2, 2}, crypto.SHA512: {2, 16, 840, 1, 101, 3, 4, 2, 3}}

func (a algorithm) der() []byte {
	id := pkix.AlgorithmIdentifier{Algorithm: a.oid}
	if a.null {
		id.Parameters = asn1.NullRawValue
	}
	if a.salt > 0 {
		hash := pkix.AlgorithmIdentifier{Algorithm: hashOIDs[a.hash], Parameters: asn1.NullRawValue}
		mgf := pkix.AlgorithmIdentifier{Algorithm: rsaOID(8), Parameters: asn1.RawValue{FullBytes: must(asn1.Marshal(hash))}}
		id.Parameters = asn1.RawValue{FullBytes: must(asn1.Marshal(struct {
			Hash pkix.AlgorithmIdentifier `asn1:"explicit,tag:0"`
			MGF  pkix.AlgorithmIdentifier `asn1:"explicit,tag:1"`
			Salt int                      `asn1:"explicit,tag:2"`
		}{hash, mgf, a.salt}))}
	}
	return must(asn1.Marshal(id))
}

func (a algorithm) sign(by *key, data []byte) []byte {
	var opts crypto.SignerOpts = a.hash
	if a.hash != 0 {
		h := a.hash.New()
		h.Write(data)
		data = h.Sum(nil)
	}
	if a.salt > 0 {
		opts = &rsa.PSSOptions{SaltLength: a.salt, Hash: a.hash}
	}
	return must(by.signer.Sign(rand.Reader, data, opts))
}

func defaultAlgorithm(by *key) string {
	switch by.signer.(type) {
	case *rsa.PrivateKey:
		return "rsa-sha256"
	case ed25519.PrivateKey:
		return "ed25519"
	}
	return "ec-sha256"
}

func bits(data []byte) []byte {
	return must(asn1.Marshal(asn1.BitString{Bytes: data, BitLength: 8 * len(data)}))
}

func (c *cert) sign(by *key) *cert {
	if c.alg == "" {
		c.alg = defaultAlgorithm(by)
	}
	if c.innerAlg == "" {
		c.innerAlg = c.alg
	}
	var tbs []byte
	if c.version != 1 {
		tbs = tlv(0xa0, []byte{2, 1, byte(max(c.version, 3) - 1)})
	}
	tbs = append(tbs, tlv(2, c.serial)...)
	tbs = append(tbs, algorithms[c.innerAlg].der()...)
	tbs = append(tbs, c.issuer...)
	tbs = append(tbs, must(asn1.Marshal([]time.Time{c.from.UTC(), c.to.UTC()}))...)
	tbs = append(tbs, c.subject...)
	tbs = append(tbs, c.key.spki...)
	if len(c.exts) > 0 {
		tbs = append(tbs, tlv(0xa3, must(asn1.Marshal(c.exts)))...)
	}
	tbs = tlv(0x30, tbs)
	a := algorithms[c.alg]
	c.der = tlv(0x30, append(append(append([]byte{}, tbs...), a.der()...), bits(a.sign(by, tbs))...))
	return c
}

func serialOf(n int64) []byte { return big.NewInt(n).Bytes() }
