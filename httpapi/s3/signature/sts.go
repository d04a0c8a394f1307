package signature

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"tiercel/httpapi/s3/s3err"
)

// VerifySTS checks the Authorization header of a request to STS. The signature must cover the body, whatever
// x-amz-content-sha256 says, because the body has the parameters.
func VerifySTS(r *Request, body []byte, now time.Time, secret SecretLookup) error {
	s := newScratch(r)
	defer s.release()
	components, found := strings.CutPrefix(s.header("authorization"), algorithm+" ")
	if !found {
		return s3err.New(http.StatusForbidden, "MissingAuthenticationToken",
			"This action needs Signature Version 4 in the Authorization header.")
	}
	if err := s.checkRepeats(); err != nil {
		return err
	}
	c, err := s.claimInHeader(components, "sts", now)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(body)
	c.payloadHash = hex.EncodeToString(sum[:])
	s.token = s.header(tokenHeader)
	_, err = (&Verifier{Secret: secret}).verifyV4(r, s, &c, now)
	return err
}
