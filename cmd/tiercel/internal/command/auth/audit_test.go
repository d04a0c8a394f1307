package auth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
)

func TestAuditWhat_KeysDoNotHideTheMappingsOfAnIssuer(t *testing.T) {
	long := strings.Repeat(`a\"\n`, maxAuditWhat)
	record := api.AuditRecord{Body: `{"ca_pem":"` + long + `","jwks":"` + long + `","mappings":[]}`}
	assert.Contains(t, auditWhat(&record), `{"ca_pem":"…","jwks":"…","mappings":[]}`)
}
