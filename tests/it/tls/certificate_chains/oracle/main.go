// The oracle of ../mod.rs. For each case it writes the files "ca" and "crl", presents the chain to the two URLs in its
// arguments, and prints one line of JSON. It then serves the chain until it reads a line.
package main

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"
)

// Key exchanges, without the costly post-quantum ones. In TLS 1.2, the list also limits the curves of certificates.
var curves = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}

// The certificate of the oracle's server when it verifies a client.
var ownCertificate = func() []tls.Certificate {
	key, template := fastKeys[0], &x509.Certificate{}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key.Signer))
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key.Signer}}
}()

func main() {
	directory := flag.String("directory", "", "directory for files and sockets")
	first := flag.Uint64("seed", 1, "seed of the first case")
	cases := flag.Uint64("cases", 1, "number of cases")
	manual := flag.String("manual", "", "path of docs/certificates.md")
	flag.Parse()
	check(checkManual(*manual))
	// The heap is small, so collections would be frequent.
	debug.SetGCPercent(800)
	var current atomic.Pointer[testCase]
	sockets := serve(*directory, &current)
	listener := must(net.Listen("unix", filepath.Join(*directory, "oracle")))
	input, output := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for seed := *first; seed < *first+*cases; seed++ {
		c := generate(seed)
		current.Store(&c)
		caFile := pemFile("CERTIFICATE", c.trusted)
		check(os.WriteFile(filepath.Join(*directory, "ca"), caFile, 0o600))
		check(os.WriteFile(filepath.Join(*directory, "crl"), c.crlFile, 0o600))
		if *cases == 1 {
			fmt.Fprintf(os.Stderr, "CA file:\n%sSent, for the host %s:\n%sCRLs:\n%s", caFile, c.host,
				pemFile("CERTIFICATE", c.sent.Certificate), pemFile("X509 CRL", c.crls))
		}
		var features []string
		for _, feature := range featureChances {
			if c.features[feature.name] {
				features = append(features, feature.name)
			}
		}
		line := map[string]any{
			"seed": seed, "features": features, "socket": sockets[c.host], "TLS 1.2": c.version == tls.VersionTLS12,
			"as client": c.judge(true, listener), "as server": c.judge(false, listener),
		}
		optional := map[string]string{"allowed CN": c.allowedCN, "allowed host": c.allowedHost,
			"client port": c.presentTo(flag.Arg(0)), "peer port": c.presentTo(flag.Arg(1))}
		for name, value := range optional {
			if value != "" {
				line[name] = value
			}
		}
		check(output.Encode(line))
		if !input.Scan() {
			return
		}
	}
}

// presenter returns the configuration of a client or server that presents the chain of c, whatever the other side asks
// for, and verifies nothing.
func (c *testCase) presenter() *tls.Config {
	return &tls.Config{
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &c.sent, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.sent, nil },
		InsecureSkipVerify:     true,
		MaxVersion:             c.version,
		CurvePreferences:       curves,
		NextProtos:             []string{"h2"},
		SessionTicketsDisabled: true,
	}
}

// presentTo connects to a member, and returns the error, or "" if the member accepts the chain.
func (c *testCase) presentTo(url string) string {
	socket := must(net.Dial("tcp", strings.TrimPrefix(url, "https://")))
	defer socket.Close()
	// Closed connections must not keep their ports, or a long run would use up all of them.
	check(socket.(*net.TCPConn).SetLinger(0))
	check(socket.SetDeadline(time.Now().Add(time.Minute)))
	// In TLS 1.3, a client learns of a rejection only when it reads.
	connection := tls.Client(socket, c.presenter())
	_, err := io.WriteString(connection, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
	if err == nil {
		_, err = connection.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		log.Fatalf("seed %d: %s does not answer", c.seed, url)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// serve starts a server for the current case, and returns the path of its socket for each host.
func serve(directory string, current *atomic.Pointer[testCase]) map[string]string {
	config := &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Load().presenter(), nil },
	}
	server := &http.Server{Handler: http.NotFoundHandler(), ErrorLog: log.New(io.Discard, "", 0)}
	sockets := map[string]string{}
	for _, host := range hosts {
		sockets[host] = filepath.Join(directory, net.JoinHostPort(host, "2380"))
		go server.Serve(tls.NewListener(must(net.Listen("unix", sockets[host])), config))
	}
	return sockets
}
