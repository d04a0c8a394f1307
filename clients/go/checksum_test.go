package tiercel

import (
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestVerifyHash_ReadsAResumedDownloadInTheStatedParts(t *testing.T) {
	for cut, regular := range map[string]bool{
		"a": true, "ab cd": true, "ab cd e": true, "a b cd ef ghi j": true, "ab cd efg": true,
		"ab c de": false, "a bcd": false, "a  b": false,
	} {
		var sizes []uint64
		sum := sha256.New()
		for part := range strings.SplitSeq(cut, " ") {
			hash := sha256.Sum256([]byte(part))
			sum.Write(hash[:])
			sizes = append(sizes, uint64(len(part)))
		}
		stated := model.Digests{PartsSHA256: sum.Sum(nil), Layout: model.LayoutOf(sizes)}.Stated()
		verify := func(content string) error {
			sink := struct {
				Sink
				*strings.Reader
			}{Reader: strings.NewReader(content)}
			d := download{sink: sink, inherited: true, at: Resume{Bytes: sink.Size()}, info: Info{SHA256: stated}}
			return d.verifyHash(t.Context())
		}
		content := strings.ReplaceAll(cut, " ", "")
		assert.NoError(t, verify(content), cut)
		assert.Equal(t, regular, verify("z"+content[1:]) != nil, cut)
	}
}
