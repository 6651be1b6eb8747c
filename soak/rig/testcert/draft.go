package testcert

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math"
	"math/big"
	"time"

	"fencepost/soak/rig/try"
)

// Draft describes a certificate that a test may change in any way, valid or not, before it calls PEM. Failures panic, as in package try.
type Draft struct {
	x509.Certificate
	Key    crypto.Signer
	Parent *Draft // nil for a self-signed certificate
	signed []byte
}

// NewDraft describes a certificate without extensions.
func NewDraft(name string, parent *Draft) *Draft {
	d := &Draft{Parent: parent, Key: try.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}
	d.Subject.CommonName = name
	d.SerialNumber = try.Get(rand.Int(rand.Reader, big.NewInt(math.MaxInt64)))
	d.NotBefore, d.NotAfter = time.Now().AddDate(0, 0, -1), time.Now().AddDate(1, 0, 0)
	return d
}

// NewCADraft describes a CA that may sign certificates and lists.
func NewCADraft(name string, parent *Draft) *Draft {
	d := NewDraft(name, parent)
	d.IsCA, d.BasicConstraintsValid = true, true
	d.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	d.SubjectKeyId = d.SerialNumber.Bytes()
	return d
}

// Renewed describes a second certificate for the same name and key.
func (d *Draft) Renewed() *Draft {
	renewed := &Draft{Certificate: d.Certificate, Key: d.Key, Parent: d.Parent}
	renewed.SerialNumber = new(big.Int).Add(d.SerialNumber, big.NewInt(1))
	return renewed
}

// PEM signs the certificate at its first call, and returns it.
func (d *Draft) PEM() []byte {
	parent := d.Parent
	if parent == nil {
		parent = d
	}
	if d.signed == nil {
		d.signed = try.Get(x509.CreateCertificate(rand.Reader, &d.Certificate, &parent.Certificate, d.Key.Public(), parent.Key))
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: d.signed})
}

// KeyPEM returns the private key.
func (d *Draft) KeyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: try.Get(x509.MarshalPKCS8PrivateKey(d.Key))})
}

// ListDraft describes a CRL, including those that package x509 refuses to make.
type ListDraft struct {
	ListFields
	Signer *Draft
}

// ListFields are the signed part of a CRL (RFC 5280, 5.1).
type ListFields struct {
	Version    int `asn1:"optional"` // 0 stands for version 1
	Algorithm  pkix.AlgorithmIdentifier
	Issuer     pkix.RDNSequence
	ThisUpdate time.Time
	NextUpdate time.Time                 `asn1:"optional"`
	Entries    []pkix.RevokedCertificate `asn1:"optional"`
	Extensions []pkix.Extension          `asn1:"optional,explicit,tag:0"`
}

// NewList describes an empty list of version 2, which this CA issued an hour ago.
func (d *Draft) NewList() *ListDraft {
	now := time.Now().UTC()
	return &ListDraft{ListFields{Version: 1, Issuer: d.Subject.ToRDNSequence(), ThisUpdate: now.Add(-time.Hour), NextUpdate: now.AddDate(0, 1, 0)}, d}
}

// Revoke adds an entry.
func (l *ListDraft) Revoke(d *Draft, extensions ...pkix.Extension) {
	l.Entries = append(l.Entries, pkix.RevokedCertificate{SerialNumber: d.SerialNumber, RevocationTime: l.ThisUpdate, Extensions: extensions})
}

var (
	ecdsaWithSHA256 = pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	rsaWithSHA256   = pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 11}, Parameters: asn1.NullRawValue}
)

// PEM signs the list and returns it.
func (l *ListDraft) PEM() []byte {
	l.Algorithm = ecdsaWithSHA256
	if _, isRSA := l.Signer.Key.(*rsa.PrivateKey); isRSA {
		l.Algorithm = rsaWithSHA256
	}
	digest := sha256.Sum256(try.Get(asn1.Marshal(l.ListFields)))
	signature := try.Get(l.Signer.Key.Sign(rand.Reader, digest[:], crypto.SHA256))
	der := try.Get(asn1.Marshal([]any{l.ListFields, l.Algorithm, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}}))
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}
