// Generates a case from a seed: the certificates, the CA file, the chain that is sent, and the CRL file.

package main

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// The features that a case may vary, each with its probability in per cent. All others keep ordinary values, so that
// one fault seldom hides another.
var featureChances = []struct {
	name    string
	percent int
}{
	{"basic constraints", 12}, {"path length", 12}, {"key usage", 10}, {"extended key usage", 12}, {"validity", 10},
	{"versions", 8}, {"serial numbers", 6}, {"subjects", 8}, {"host names", 15}, {"name constraints", 25},
	{"odd names", 12}, {"policies", 15}, {"other extensions", 10}, {"keys", 6}, {"signatures", 4}, {"damage", 10},
	{"several paths", 25}, {"many candidates", 1}, {"CA file", 25}, {"sent certificates", 20}, {"revocation", 20},
}

type testCase struct {
	seed             uint64
	features         map[string]bool
	trusted          [][]byte
	sent             tls.Certificate
	crls, crlIssuers [][]byte
	crlFile          []byte
	host             string
	// The values of the flags that allow only some names. Empty if the flag is not set.
	allowedCN, allowedHost string
	version                uint16
	// Whether a certificate in trusted or sent may have an invalid encoding.
	isDamaged bool
}

type generator struct {
	*rand.Rand
	testCase
	keys    []key
	issued  []certificate
	serials int
}

// An entity is a name with a key. It can have several certificates.
type entity struct {
	name []byte
	key  key
	isCA bool
}

type certificate struct {
	der, serial []byte
	issuer      *entity
	isDamaged   bool
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) varies(feature string, percent int) bool {
	enabled, known := g.features[feature]
	if !known {
		panic(feature)
	}
	return enabled && g.chance(percent)
}

func generate(seed uint64) testCase {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, seed*0x9e3779b97f4a7c15)), keys: slices.Clone(fastKeys)}
	g.seed, g.features, g.host = seed, map[string]bool{}, pick(g, hosts...)
	for _, feature := range featureChances {
		g.features[feature.name] = g.chance(feature.percent)
	}
	g.Shuffle(len(g.keys), func(i, j int) { g.keys[i], g.keys[j] = g.keys[j], g.keys[i] })
	g.version = pick[uint16](g, tls.VersionTLS12, tls.VersionTLS13, tls.VersionTLS13)

	// The main path, from the root to the leaf. Without a CA, the leaf is self-signed.
	var entities []*entity
	for level := range pick(g, 0, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 4, 4, 8) {
		entities = append(entities, g.entity(fmt.Sprint("ca", level), true))
	}
	entities = append(entities, g.entity("alice", false))
	var path []certificate
	for level, subject := range entities {
		if level > 0 && g.varies("several paths", 10) {
			subject.name = entities[level-1].name
		}
		path = append(path, g.issue(subject, entities[max(level-1, 0)]))
	}
	roots, intermediates := g.otherPaths(entities)
	roots = append(roots, path[0])
	for level := len(path) - 2; level > 0; level-- {
		intermediates = append(intermediates, path[level])
	}
	leaf := path[len(path)-1]
	g.trusted = g.encodings(g.caFile(roots))
	g.sent.Certificate = g.encodings(append([]certificate{leaf}, g.sentIssuers(intermediates)...))
	g.sent.PrivateKey = entities[len(entities)-1].key.Signer
	g.revoke(entities[0])
	if g.varies("subjects", 60) {
		g.allowedCN = pick(g, "alice", "alice", "root", "rööt", "rö", "r", "röt", "1 2")
	} else if g.varies("host names", 30) {
		g.allowedHost = pick(g, pick(g, hosts...), pick(g, dnsNames...), "[fd00::1]", "::ffff:10.1.2.3", "-a.example.com")
	}
	return g.testCase
}

func (g *generator) entity(name string, isCA bool) *entity {
	g.keys = append(g.keys[1:], g.keys[0])
	made := &entity{g.subject(name), g.keys[0], isCA}
	if g.varies("keys", 50) {
		made.key = pick(g, otherKeys...)
	} else if isCA && g.varies("keys", 3) {
		made.key = p224Key
	}
	return made
}

// otherPaths returns further certificates for the CAs among entities: renewed, cross-signed and rotated ones, and
// ones that form a cycle.
func (g *generator) otherPaths(entities []*entity) (roots, intermediates []certificate) {
	authorities := entities[:max(len(entities)-1, 1)]
	for g.varies("several paths", 70) {
		level := g.IntN(len(authorities))
		subject, issuer, other := authorities[level], authorities[max(level-1, 0)], g.entity("other", true)
		switch g.IntN(5) {
		case 0:
			roots = append(roots, g.issue(subject, subject))
		case 1:
			intermediates = append(intermediates, g.issue(subject, issuer))
		case 2:
			roots = append(roots, g.issue(other, other))
			intermediates = append(intermediates, g.issue(subject, other))
		case 3:
			other.name = subject.name
			roots = append(roots, g.issue(other, other))
			intermediates = append(intermediates, g.issue(pick(g, subject, other), pick(g, subject, other, issuer)))
		case 4:
			intermediates = append(intermediates, g.issue(subject, pick(g, entities...)))
		}
	}
	if g.features["many candidates"] {
		// Enough to reach the limit on the work of path building in some cases.
		subject, other := pick(g, authorities...), g.entity("other", true)
		other.name = subject.name
		features := g.features
		g.features = map[string]bool{}
		for name := range features {
			g.features[name] = false
		}
		choices := pick(g, []*entity{other}, []*entity{subject, other})
		for range pick(g, 20, 97, 98, 99, 100, 140) {
			intermediates = append(intermediates, g.issue(pick(g, choices...), pick(g, choices...)))
		}
		g.features = features
	}
	return roots, intermediates
}

func (g *generator) caFile(roots []certificate) []certificate {
	if g.varies("CA file", 40) || g.varies("several paths", 30) {
		roots = roots[:len(roots)-1]
	}
	for len(roots) == 0 || len(roots) < 6 && g.varies("CA file", 50) {
		roots = append(roots, pick(g, g.issued...))
	}
	g.Shuffle(len(roots), func(i, j int) { roots[i], roots[j] = roots[j], roots[i] })
	return roots
}

func (g *generator) sentIssuers(list []certificate) []certificate {
	list = slices.DeleteFunc(list, func(certificate) bool { return g.varies("sent certificates", 10) })
	for g.varies("sent certificates", 50) {
		list = append(list, pick(g, g.issued...))
	}
	if g.varies("sent certificates", 30) {
		unrelated := g.entity("unrelated", true)
		if g.chance(60) {
			unrelated.key.info = pick(g, unusableKeys()...)
		}
		list = append(list, g.issue(unrelated, unrelated))
	}
	if g.varies("sent certificates", 70) {
		g.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return list
}

func (g *generator) encodings(list []certificate) (encodings [][]byte) {
	for _, it := range list {
		encodings = append(encodings, it.der)
		g.isDamaged = g.isDamaged || it.isDamaged
	}
	return encodings
}

func (g *generator) issue(subject, issuer *entity) certificate {
	made := certificate{serial: g.serial(), issuer: issuer}
	hash, signer := crypto.SHA256, issuer.key
	if g.varies("signatures", 40) || g.varies("keys", 30) {
		hash = pick(g, crypto.SHA1, crypto.SHA384, crypto.SHA384, crypto.SHA512)
	}
	if g.varies("signatures", 15) {
		signer = pick(g, fastKeys...)
	}
	algorithm, options := signer.scheme(hash, g.chance(40))
	version, optional := element(0xa0, integer(2)), element(0xa3, sequence(g.extensions(subject, issuer)...))
	if g.varies("versions", 50) {
		uniqueID := element(pick[byte](g, 0x81, 0x82), []byte{0, 1})
		switch g.IntN(8) {
		case 0:
			version, optional = element(0xa0, integer(1)), pick(g, nil, uniqueID)
		case 1:
			optional = pick(g, nil, append(uniqueID, optional...))
		case 2:
			version, made.isDamaged = pick(g, nil, element(0xa0, integer(1)), element(0xa0, integer(3))), true
		default:
			version, optional = nil, nil
		}
	}
	issuerName := issuer.name
	if g.varies("subjects", 5) {
		issuerName = bytes.Replace(issuerName, []byte("\x0c\x03ca"), pick(g, []byte("\x0c\x03CA"), []byte("\x13\x03ca")), 1)
	}
	content := bytes.Join([][]byte{version, made.serial, algorithm, issuerName, g.validity(), subject.name,
		subject.key.info, optional}, nil)
	if g.varies("damage", 40) {
		// The damage comes before the signature, so only the parser can notice it. Most fields are in the extensions.
		at := g.IntN(len(content))
		if len(optional) > 0 && g.chance(60) {
			at = len(content) - 1 - g.IntN(len(optional))
		}
		content[at] = pick(g, content[at]^1<<g.IntN(8), content[at]+1, content[at]-1, 0, 0x80, 0xff)
		made.isDamaged = true
	}
	made.der = signer.sign(sequence(content), algorithm, options)
	if g.varies("damage", 3) {
		made.der, made.isDamaged = pick(g, append(made.der, 0), made.der[:len(made.der)-1], sequence(sequence(content))), true
	}
	g.issued = append(g.issued, made)
	return made
}

func (g *generator) serial() []byte {
	g.serials++
	if g.varies("serial numbers", 60) {
		return pick(g, integer(0), integer(1), integer(2), integer(128), integer(255), integer(256), integer(-2),
			element(tagInteger, bytes.Repeat([]byte{9}, pick(g, 20, 30))))
	}
	return integer(g.serials)
}

func (g *generator) validity() []byte {
	hours := func(count time.Duration) []byte { return timestamp(time.Now().Add(count * time.Hour)) }
	from, to := hours(-48), hours(48)
	if g.varies("validity", 30) {
		from = pick(g, hours(1), hours(72), text(tagTime, "00010101000000Z"), text(tagUTCTime, "500101000000Z"),
			text(tagTime, "20000229000000Z"), text(tagTime, "19000229000000Z"), text(tagUTCTime, "490101000000Z"))
	}
	if g.varies("validity", 30) {
		to = pick(g, hours(-1), hours(-72), hours(0), text(tagTime, "99991231235959Z"), text(tagUTCTime, "491231235959Z"),
			text(tagUTCTime, "691231235959Z"), text(tagTime, "20991231235960Z"))
	}
	return sequence(from, to)
}

// revoke writes the CRL file. The member always has one, so a case without revocation gets an empty list.
func (g *generator) revoke(root *entity) {
	for len(g.crls) == 0 || len(g.crls) < 3 && g.varies("revocation", 30) {
		target := pick(g, g.issued...)
		issuer := pick(g, target.issuer, target.issuer, target.issuer, root, g.entity("unrelated", true))
		var entries [][]byte
		for g.varies("revocation", 50) {
			serial := pick(g, target.serial, target.serial, g.serial(), pick(g, integer(-1), integer(-128), integer(-256)))
			reason := pick(g, nil, sequence(g.extension("2.5.29.21", 0, element(0x0a, []byte{pick[byte](g, 1, 6, 8)}))))
			entries = append(entries, sequence(serial, timestamp(time.Now().Add(pick(g, -time.Hour, time.Hour))), reason))
		}
		signer, nextUpdate := issuer.key, timestamp(time.Now().Add(time.Hour))
		version, extensions := integer(1), element(0xa0, sequence(g.extension("2.5.29.20", 0, integer(1))))
		if g.varies("revocation", 20) {
			signer = pick(g, fastKeys...)
		}
		if g.varies("revocation", 20) {
			version, extensions = nil, nil
		}
		if g.varies("revocation", 20) {
			nextUpdate = pick(g, nil, timestamp(time.Now().Add(-time.Hour)))
		}
		var list []byte
		if len(entries) > 0 {
			list = sequence(entries...)
		}
		algorithm, options := signer.scheme(crypto.SHA256, false)
		// The oracle's CRL parser rejects some odd names, which is a fault of the file and not of the chain.
		name := issuer.name
		if g.features["subjects"] {
			name = sequence()
		}
		content := sequence(version, algorithm, name, timestamp(time.Now().Add(-2*time.Hour)), nextUpdate, list, extensions)
		g.crls = append(g.crls, signer.sign(content, algorithm, options))
		g.crlIssuers = append(g.crlIssuers, name)
	}
	g.crlFile = pemFile("X509 CRL", g.crls)
	if len(g.crls) == 1 && g.chance(30) {
		g.crlFile = g.crls[0]
	}
}

func pemFile(kind string, blocks [][]byte) (file []byte) {
	for _, block := range blocks {
		file = append(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: block})...)
	}
	return file
}
