package tiercel

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestVerifyHash_ReadsAResumedDownloadAndNeedsAHash(t *testing.T) {
	verify := func(content, stated string) error {
		sink := struct {
			Sink
			*strings.Reader
		}{Reader: strings.NewReader(content)}
		d := download{
			c: &Client{release: "v1"}, sink: sink, inherited: true, at: Resume{Bytes: 4}, info: Info{SHA256: stated},
		}
		return d.verifyHash(t.Context())
	}
	stated := fmt.Sprintf("%x", sha256.Sum256([]byte("good")))
	assert.NoError(t, verify("good", stated))
	assert.Error(t, verify("evil", stated))
	assert.Error(t, verify("good", ""))
}
