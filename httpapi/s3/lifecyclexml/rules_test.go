package lifecyclexml

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestFromRules_ReturnsWhatTheClientWroteAfterTheCatalogHasAddedItsAuthor(t *testing.T) {
	var config []Rule
	const written = `[{"ID":"mine","Status":"Enabled","Prefix":"logs/","Expiration":{"Days":31}}]`
	require.NoError(t, json.Unmarshal([]byte(written), &config))
	rules, err := ToRules("/b/", config, nil)
	require.NoError(t, err)
	require.NotZero(t, rules[0].ExpireAfterSeconds)
	rules[0].Author = &messages.AuditAuthor{Account: "alice"}
	require.Equal(t, config, FromRules("/b/", rules))
}
