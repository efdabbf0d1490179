// Reads certificate chains as JSON lines and prints crypto/tls's verdict on each, one JSON line per
// chain. It runs a whole handshake in memory, because some rules (key types, key sizes) are in
// crypto/tls and not in crypto/x509.
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log"
	"math/big"
	"net"
	"os"
	"time"
)

type chain struct {
	Roots [][]byte `json:"roots"`
	// The leaf comes first.
	Shown [][]byte `json:"shown"`
	// The leaf's private key in PKCS #8.
	Key   []byte `json:"key"`
	Usage string `json:"usage"`
	Host  string `json:"host"`
	NowMs int64  `json:"nowMs"`
}

type verdict struct {
	// Empty if the chain is accepted.
	Error      string `json:"error"`
	CommonName string `json:"commonName"`
}

func main() {
	own := ownCertificate()
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var c chain
		err := in.Decode(&c)
		if errors.Is(err, io.EOF) {
			return
		}
		must(err)
		must(out.Encode(judge(c, own)))
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// The server's certificate when a client is judged.
func ownCertificate() tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(err)
	return tls.Certificate{Certificate: [][]byte{raw}, PrivateKey: key}
}

// Signs with keys that crypto/rsa considers too small, so that the verifying side decides.
type anySizeRSA struct{ *rsa.PrivateKey }

func (key anySizeRSA) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	sha256Prefix, _ := hex.DecodeString("003031300d060960864801650304020105000420")
	block := []byte{0, 1}
	for len(block) < key.Size()-len(sha256Prefix)-len(digest) {
		block = append(block, 0xff)
	}
	block = append(append(block, sha256Prefix...), digest...)
	return new(big.Int).Exp(new(big.Int).SetBytes(block), key.D, key.N).FillBytes(block), nil
}

func presented(c chain, own tls.Certificate) *tls.Certificate {
	// With a key type that Go does not know, the handshake fails before any signature is checked.
	shown := &tls.Certificate{Certificate: c.Shown, PrivateKey: own.PrivateKey}
	parsed, _ := x509.ParsePKCS8PrivateKey(c.Key)
	switch key := parsed.(type) {
	case *rsa.PrivateKey:
		shown.PrivateKey = anySizeRSA{key}
		shown.SupportedSignatureAlgorithms = []tls.SignatureScheme{tls.PKCS1WithSHA256}
	case crypto.Signer:
		shown.PrivateKey = key
	}
	return shown
}

func judge(c chain, own tls.Certificate) verdict {
	roots := x509.NewCertPool()
	for _, raw := range c.Roots {
		if root, err := x509.ParseCertificate(raw); err == nil {
			roots.AddCert(root)
		}
	}
	shown := presented(c, own)
	// TLS 1.2 allows the most keys and signature schemes.
	verifier := &tls.Config{MaxVersion: tls.VersionTLS12, SessionTicketsDisabled: true, Time: func() time.Time { return time.UnixMilli(c.NowMs) }}
	presenter := &tls.Config{InsecureSkipVerify: true}
	near, far := net.Pipe()
	defer near.Close()
	must(near.SetDeadline(time.Now().Add(time.Minute)))
	// Unbuffered pipes would block an alert while the other side is still writing.
	toFar, toNear := buffered(near), buffered(far)
	var verifying, presenting *tls.Conn
	if c.Usage == "server" {
		verifier.RootCAs, verifier.ServerName = roots, c.Host
		presenter.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return shown, nil }
		verifying, presenting = tls.Client(toFar, verifier), tls.Server(toNear, presenter)
	} else {
		verifier.ClientCAs, verifier.ClientAuth, verifier.Certificates = roots, tls.RequireAndVerifyClientCert, []tls.Certificate{own}
		presenter.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return shown, nil }
		verifying, presenting = tls.Server(toFar, verifier), tls.Client(toNear, presenter)
	}
	go presenting.Handshake()
	if err := verifying.Handshake(); err != nil {
		return verdict{Error: err.Error()}
	}
	return verdict{CommonName: verifying.ConnectionState().PeerCertificates[0].Subject.CommonName}
}

// Writes in the background, in order.
type bufferedConn struct {
	net.Conn
	previous chan struct{}
}

func buffered(conn net.Conn) *bufferedConn {
	done := make(chan struct{})
	close(done)
	return &bufferedConn{conn, done}
}

func (c *bufferedConn) Write(data []byte) (int, error) {
	copied, previous, done := append([]byte{}, data...), c.previous, make(chan struct{})
	c.previous = done
	go func() {
		<-previous
		c.Conn.Write(copied)
		close(done)
	}()
	return len(data), nil
}
