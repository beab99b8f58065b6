// The pool of keys that all cases share, and signatures with them. The keys differ between runs; verdicts do not
// depend on them.

package main

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1"
	"crypto/x509"
)

type key struct {
	crypto.Signer
	info []byte // SubjectPublicKeyInfo
}

func newKey[S crypto.Signer](signer S, err error) key {
	check(err)
	return key{signer, must(x509.MarshalPKIXPublicKey(signer.Public()))}
}

func ecdsaKey(curve elliptic.Curve) key { return newKey(ecdsa.GenerateKey(curve, rand.Reader)) }

// The keys that most certificates have. They are fast in a debug build.
var fastKeys = func() (keys []key) {
	for range 12 {
		_, private, err := ed25519.GenerateKey(rand.Reader)
		keys = append(keys, newKey(private, err), ecdsaKey(elliptic.P256()))
	}
	return keys
}()

var otherKeys = []key{
	newKey(rsa.GenerateKey(rand.Reader, 1024)),
	newKey(rsa.GenerateKey(rand.Reader, 2048)),
	newKey(rsa.GenerateKey(rand.Reader, 2048)),
	ecdsaKey(elliptic.P384()),
	ecdsaKey(elliptic.P521()),
}

var p224Key = ecdsaKey(elliptic.P224())

// unusableKeys returns public keys that cannot sign, some of which make a certificate invalid.
func unusableKeys() [][]byte {
	info := func(content []byte, algorithm ...[]byte) []byte {
		return sequence(sequence(algorithm...), bits(content))
	}
	filled := func(first byte, size int) []byte { return append([]byte{first}, bytes.Repeat([]byte{7}, size-1)...) }
	rsaKey := func(first byte, size, exponent int) []byte {
		return sequence(element(tagInteger, filled(first, size)), integer(exponent))
	}
	ec, rsaID, dsa := oid("1.2.840.10045.2.1"), oid("1.2.840.113549.1.1.1"), oid("1.2.840.10040.4.1")
	return [][]byte{
		info(filled(4, 65), ec, oid("1.2.840.10045.3.1.7")),
		info(filled(2, 33), ec, oid("1.2.840.10045.3.1.7")),
		info(filled(4, 97), ec, oid("1.3.132.0.34")),
		info(filled(4, 65), ec, oid("1.3.132.0.10")),
		info(filled(1, 32), oid("1.3.101.110")),
		info(filled(1, 31), oid("1.3.101.112")),
		info(filled(1, 32), oid("1.3.101.112"), null),
		info(filled(1, 57), oid("1.3.101.113")),
		info(rsaKey(1, 1024, 3), rsaID, null),
		info(rsaKey(1, 1025, 3), rsaID, null),
		info(rsaKey(0x81, 256, 3), rsaID, null),
		info(rsaKey(1, 257, 0), rsaID, null),
		info(rsaKey(1, 257, 3), rsaID),
		info(integer(5), dsa, sequence(integer(7), integer(3), integer(2))),
		info(integer(5), dsa, sequence(integer(7), integer(0), integer(2))),
		info(integer(5), dsa),
	}
}

// Object identifiers for each hash: of ECDSA, of RSA, and of the hash itself.
var hashIDs = map[crypto.Hash][3]string{
	crypto.SHA1:   {"1.2.840.10045.4.1", "1.2.840.113549.1.1.5", "1.3.14.3.2.26"},
	crypto.SHA256: {"1.2.840.10045.4.3.2", "1.2.840.113549.1.1.11", "2.16.840.1.101.3.4.2.1"},
	crypto.SHA384: {"1.2.840.10045.4.3.3", "1.2.840.113549.1.1.12", "2.16.840.1.101.3.4.2.2"},
	crypto.SHA512: {"1.2.840.10045.4.3.4", "1.2.840.113549.1.1.13", "2.16.840.1.101.3.4.2.3"},
}

// scheme returns the algorithm identifier and the options for a signature by k.
func (k key) scheme(hash crypto.Hash, pss bool) ([]byte, crypto.SignerOpts) {
	ids := hashIDs[hash]
	switch public := k.Public().(type) {
	case *ecdsa.PublicKey:
		return sequence(oid(ids[0])), hash
	case *rsa.PublicKey:
		if !pss || public.Size() < 2*hash.Size()+2 {
			return sequence(oid(ids[1]), null), hash
		}
		digest := sequence(oid(ids[2]), null)
		mask := sequence(oid("1.2.840.113549.1.1.8"), digest)
		parameters := sequence(element(0xa0, digest), element(0xa1, mask), element(0xa2, integer(hash.Size())))
		return sequence(oid("1.2.840.113549.1.1.10"), parameters), &rsa.PSSOptions{SaltLength: hash.Size(), Hash: hash}
	default:
		return sequence(oid("1.3.101.112")), crypto.Hash(0)
	}
}

// sign returns a certificate or a CRL with the given content.
func (k key) sign(content, algorithm []byte, options crypto.SignerOpts) []byte {
	return sequence(content, algorithm, bits(must(crypto.SignMessage(k.Signer, rand.Reader, content, options))))
}
