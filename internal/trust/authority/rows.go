package authority

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/trust/certs"
	"tiercel/messages"
)

// An authority's name is namePrefix and a number. Concurrent creators choose the same, so all but one get a conflict.
const namePrefix = "ca-"

func numberOf(row *messages.AccessRow) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(row.GetName(), namePrefix)) // 0 without a row
	return n
}

// authoritiesOf returns the rows of the authorities, newest first.
func authoritiesOf(t *access.Table) []*messages.AccessRow {
	return slices.SortedFunc(slices.Values(t.Rows(messages.AccessKind_ACCESS_AUTHORITY)),
		func(a, b *messages.AccessRow) int { return cmp.Compare(numberOf(b), numberOf(a)) })
}

// signerOf returns the authority that signs, or nil.
func signerOf(rows []*messages.AccessRow) *messages.AccessRow {
	for _, row := range rows {
		if row.GetAuthority().GetSigns() {
			return row
		}
	}
	return nil
}

func certificateOf(row *messages.AccessRow) *x509.Certificate {
	return parsed(row.GetAuthority().GetCertificateDer())
}

func pinOf(c *x509.Certificate) access.Hash { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }

func rootsOf(rows []*messages.AccessRow) (all [][]byte) {
	for _, row := range rows {
		all = append(all, row.GetAuthority().CertificateDer)
	}
	return all
}

// crossSigned returns the chain from the newest authority to the older ones.
// It ends at an authority that its predecessor has not signed, as after a forced rotation without the old key.
func crossSigned(rows []*messages.AccessRow) (chain [][]byte) {
	for _, row := range rows {
		if len(row.GetAuthority().GetCrossSignedDer()) == 0 {
			break
		}
		chain = append(chain, row.GetAuthority().CrossSignedDer)
	}
	return chain
}

type unsealer func(*messages.AccessRow) ([]byte, error)

var errNoAuthority = model.Errorf(model.CodeUnavailable, "", "the cluster has no authority yet; try again")

// openAuthority decrypts the key of a row, which may be nil.
func openAuthority(row *messages.AccessRow, unseal unsealer) (*certs.Authority, error) {
	if row == nil {
		return nil, errNoAuthority
	}
	a := &certs.Authority{Cert: certificateOf(row)}
	der, err := unseal(row)
	if err == nil {
		a.Key, err = x509.ParseECPrivateKey(der)
	}
	if err != nil {
		return nil, model.Errorf(model.CodeUnavailable, "", "cannot decrypt the key of the authority %s: %w",
			row.Name, err)
	}
	return a, nil
}
