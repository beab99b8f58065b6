// The expected verdict on a case: that of a handshake in crypto/tls, followed by etcd's CRL rule.

package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
)

// The words with which docs/certificates.md lets Gatehouse reject a chain that Go accepts.
const (
	shortKey        = "an RSA key below 2048 bits"
	revokedByIssuer = "revoked by a list of its issuer"
	smallCurve      = "a P-224 key"
	oddEncoding     = "an invalid or unusual encoding"
	quotedEmail     = "a quoted or escaped e-mail address under name constraints"
	mappedAddress   = "an IPv4-mapped address"
	hostBits        = "an address in an excluded range, if the CA wrote that range with host bits"
	finalDot        = "only with a final dot"
)

// checkManual fails if the manual lacks one of the differences, including those that few generated cases show.
func checkManual(path string) error {
	manual := strings.Join(strings.Fields(string(must(os.ReadFile(path)))), " ")
	differences := []string{shortKey, revokedByIssuer, smallCurve, oddEncoding, quotedEmail, mappedAddress, hostBits, finalDot}
	for _, words := range differences {
		if !strings.Contains(manual, words) {
			return fmt.Errorf("%s does not list the difference %q", path, words)
		}
	}
	return nil
}

type verdict struct {
	// The reason for a rejection.
	Error string `json:"error,omitempty"`
	// The documented reason for which Gatehouse may reject this chain although Go accepts it.
	Difference string `json:"difference,omitempty"`
	MustDiffer bool   `json:"must differ,omitempty"`
}

// judge returns the verdict on the chain of c when a client presents it, or else when a server does.
func (c *testCase) judge(asClient bool, listener net.Listener) verdict {
	pool := x509.NewCertPool()
	var all []*x509.Certificate
	for _, der := range c.trusted {
		parsed, err := x509.ParseCertificate(der)
		if err != nil {
			return verdict{Error: "CA file: " + err.Error()}
		}
		pool.AddCert(parsed)
		all = append(all, parsed)
	}
	state, err := c.handshake(asClient, pool, listener)
	if err == nil {
		err = c.checkFirstCRL(state.PeerCertificates)
	}
	if err == nil && !asClient {
		err = c.checkAllowedNames(state.PeerCertificates[0])
	}
	if err != nil {
		return verdict{Error: err.Error()}
	}
	if slices.ContainsFunc(state.PeerCertificates, hasShortRSAKey) {
		return verdict{Difference: shortKey, MustDiffer: true}
	}
	if !asClient && state.PeerCertificates[0].VerifyHostname(strings.TrimSuffix(c.host, ".")) != nil {
		return verdict{Difference: finalDot}
	}
	return c.difference(state.VerifiedChains, append(all, state.PeerCertificates...))
}

func (c *testCase) handshake(asClient bool, pool *x509.CertPool, listener net.Listener) (tls.ConnectionState, error) {
	one, other := must(net.Dial("unix", listener.Addr().String())), must(listener.Accept())
	var presenter, verifier *tls.Conn
	if asClient {
		config := &tls.Config{Certificates: ownCertificate, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool,
			SessionTicketsDisabled: true}
		presenter, verifier = tls.Client(one, c.presenter()), tls.Server(other, config)
	} else {
		config := &tls.Config{RootCAs: pool, ServerName: c.host, CurvePreferences: curves}
		presenter, verifier = tls.Server(one, c.presenter()), tls.Client(other, config)
	}
	done := make(chan error)
	go func() { done <- presenter.Handshake() }()
	err := verifier.Handshake()
	other.Close()
	<-done
	one.Close()
	return verifier.ConnectionState(), err
}

// checkFirstCRL applies etcd's rule: the file's first list revokes every presented certificate whose serial number it
// has. The list's issuer, signature and dates do not matter, and neither does the sign of a number.
func (c *testCase) checkFirstCRL(presented []*x509.Certificate) error {
	for _, entry := range must(x509.ParseCRL(c.crlFile)).TBSCertList.RevokedCertificates {
		for _, it := range presented {
			if it.SerialNumber.CmpAbs(entry.SerialNumber) == 0 {
				return errors.New("revoked")
			}
		}
	}
	return nil
}

func (c *testCase) checkAllowedNames(leaf *x509.Certificate) error {
	if c.allowedCN != "" && c.allowedCN != leaf.Subject.CommonName {
		return errors.New("the common name is not allowed")
	}
	if c.allowedHost != "" {
		return leaf.VerifyHostname(c.allowedHost)
	}
	return nil
}

// difference returns the verdict on a chain that Go accepts by the given paths. all holds the trusted and the presented
// certificates.
func (c *testCase) difference(paths [][]*x509.Certificate, all []*x509.Certificate) verdict {
	if slices.ContainsFunc(all, hasP224Key) {
		return verdict{Difference: smallCurve}
	}
	if c.isDamaged {
		return verdict{Difference: oddEncoding}
	}
	result := verdict{MustDiffer: true}
	for _, path := range paths {
		switch ambiguity := constraintAmbiguity(path); {
		case slices.ContainsFunc(path, hasShortRSAKey):
			result.Difference = shortKey
		case c.isRevokedByIssuer(path):
			result.Difference = revokedByIssuer
		case ambiguity != "":
			result = verdict{Difference: ambiguity}
		default:
			return verdict{}
		}
	}
	return result
}

func hasP224Key(it *x509.Certificate) bool {
	key, ok := it.PublicKey.(*ecdsa.PublicKey)
	return ok && key.Curve == elliptic.P224()
}

func hasShortRSAKey(it *x509.Certificate) bool {
	key, ok := it.PublicKey.(*rsa.PublicKey)
	return ok && key.N.BitLen() < 2048
}

func (c *testCase) isRevokedByIssuer(path []*x509.Certificate) bool {
	if root := path[len(path)-1]; len(path) > 1 && bytes.Equal(root.RawIssuer, root.RawSubject) {
		path = path[:len(path)-1]
	}
	for i, der := range c.crls {
		for _, entry := range must(x509.ParseDERCRL(der)).TBSCertList.RevokedCertificates {
			for _, it := range path {
				if bytes.Equal(it.RawIssuer, c.crlIssuers[i]) && it.SerialNumber.CmpAbs(entry.SerialNumber) == 0 {
					return true
				}
			}
		}
	}
	return false
}

// constraintAmbiguity returns the difference that the name constraints of path cause, or "".
func constraintAmbiguity(path []*x509.Certificate) string {
	isMapped := func(ip net.IP) bool { return len(ip) == net.IPv6len && ip.To4() != nil }
	isQuoted := func(email string) bool { return strings.ContainsAny(email, `"\`) }
	hasHostBits := func(r *net.IPNet) bool { return !r.IP.Equal(r.IP.Mask(r.Mask)) }
	for i, issuer := range path {
		ranges := slices.Concat(issuer.PermittedIPRanges, issuer.ExcludedIPRanges)
		isConstrained := false
		for _, extension := range issuer.Extensions {
			isConstrained = isConstrained || extension.Id.String() == "2.5.29.30"
		}
		for _, it := range path[:i] {
			if isConstrained && slices.ContainsFunc(it.EmailAddresses, isQuoted) {
				return quotedEmail
			}
			for _, ip := range it.IPAddresses {
				if slices.ContainsFunc(ranges, func(r *net.IPNet) bool { return isMapped(ip) || isMapped(r.IP) }) {
					return mappedAddress
				}
				if slices.ContainsFunc(issuer.ExcludedIPRanges, func(r *net.IPNet) bool { return hasHostBits(r) && r.Contains(ip) }) {
					return hostBits
				}
			}
		}
	}
	return ""
}
