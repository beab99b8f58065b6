// Writes DER. Certificates are assembled here, because crypto/x509 refuses to create invalid ones.

package main

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"time"
)

const (
	tagInteger   = 0x02
	tagBits      = 0x03
	tagOctets    = 0x04
	tagUTF8      = 0x0c
	tagNumeric   = 0x12
	tagPrintable = 0x13
	tagTeletex   = 0x14
	tagIA5       = 0x16
	tagUTCTime   = 0x17
	tagTime      = 0x18
	tagVisible   = 0x1a
	tagBMP       = 0x1e
	tagSet       = 0x31

	// Kinds of a GeneralName.
	tagOtherName = 0xa0
	tagEmail     = 0x81
	tagDNS       = 0x82
	tagDirectory = 0xa4
	tagURI       = 0x86
	tagIP        = 0x87
)

var (
	null     = []byte{0x05, 0}
	derTrue  = []byte{0x01, 1, 0xff}
	derFalse = []byte{0x01, 1, 0}
)

func element(tag byte, parts ...[]byte) []byte {
	content := bytes.Join(parts, nil)
	length := []byte{byte(len(content))}
	if len(content) >= 0x80 {
		length = big.NewInt(int64(len(content))).Bytes()
		length = append([]byte{0x80 | byte(len(length))}, length...)
	}
	return bytes.Join([][]byte{{tag}, length, content}, nil)
}

func sequence(parts ...[]byte) []byte { return element(0x30, parts...) }

func text(tag byte, value string) []byte { return element(tag, []byte(value)) }

func bits(content []byte) []byte { return element(tagBits, []byte{0}, content) }

func integer(value int) []byte { return must(asn1.Marshal(value)) }

func oid(dotted string) []byte {
	return element(0x06, must(must(x509.ParseOID(dotted)).MarshalBinary()))
}

func timestamp(at time.Time) []byte { return must(asn1.Marshal(at.UTC())) }

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
