package encoding_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// command parses a prefix and words, such as "/a/ 4+2 encrypt". "s3" changes only the encryption.
func command(text string) *messages.SetEncoding {
	words, has := strings.Split(text, " "), func(word string) bool { return strings.Contains(text, " "+word) }
	rule := &messages.EncodingRule{Prefix: words[0], Compress: has("compress"), Encrypt: has("encrypt")}
	_, rule.KeyName, _ = strings.Cut(text, "key=")
	if has("4+2") {
		rule.Erasure = uint32(model.SchemeOf(4, 2))
	}
	return &messages.SetEncoding{
		Tenant: "t", Rule: rule, Remove: has("rm"), OnlyEncryption: has("s3"), ByAdmin: has("admin"),
	}
}

func after(commands string) (rules *messages.EncodingRules) {
	for text := range strings.SplitSeq(commands, "; ") {
		rules = encoding.After(rules.GetRules(), command(text))
	}
	return rules
}

func TestFor_TheLongestPrefixOfTheFinalPathWins(t *testing.T) {
	rules := after("/m/b/x; /m; /m/a/; /m/b/; /m/b/w/z").Rules
	for path, want := range map[string]string{
		"": "", "/a": "", "/z": "", "/m": "/m", "/m/a": "/m", "/m/c": "/m", "/m/b/y": "/m/b/", "/m/b/xy": "/m/b/x",
		model.StagingAddress("/m/", 7) + "a/f":                   "/m/a/",
		release.FilesDir("/m/b/", strings.Repeat("a", 40)) + "x": "/m/b/x",
	} {
		assert.Equal(t, want, encoding.For(rules, path).GetPrefix(), path)
	}
}

func TestAfter_ABucketChangesOnlyItsEncryption(t *testing.T) {
	for _, c := range [][2]string{
		{"/ 4+2 compress; /b/ s3 encrypt", "/ 4+2 compress; /b/ 4+2 compress encrypt"},
		{"/b/ s3 encrypt; / 4+2", "/ 4+2; /b/ 4+2 encrypt"},
		{"/ 4+2; /b/ s3 encrypt; / rm", "/b/ encrypt"},
		{"/ encrypt; /b/ s3 encrypt key=k; /b/ s3", "/ encrypt"},
		{"/ encrypt key=k; /b/ 4+2 encrypt; /b/ s3", "/ encrypt key=k; /b/ 4+2 encrypt key=k"},
		{"/ compress; /b/ 4+2; /b/ s3 encrypt; /b/ s3", "/ compress; /b/ 4+2"},
		{"/ encrypt; /b/; /b/ s3", "/ encrypt; /b/"},
	} {
		assert.Equal(t, after(c[1]).Version, after(c[0]).Version, "%s gives %v", c[0], after(c[0]))
	}
}

func TestAfter_EachChangeHasItsOwnVersion(t *testing.T) {
	assert.Zero(t, after("/a; /a rm").Version)
	seen := map[uint64]bool{0: true}
	for _, text := range []string{"/a", "/b", "/a; /b", "/a 4+2", "/a compress", "/a encrypt", "/a encrypt key=k"} {
		assert.False(t, seen[after(text).Version], text)
		seen[after(text).Version] = true
	}
}

func TestCheck_RejectsMalformedRules(t *testing.T) {
	for _, text := range []string{"", "a", "/a key=k", model.RecordsDir, model.StagingAddress("/m/", 7)} {
		assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(encoding.Check(command(text))), text)
	}
	assert.Error(t, encoding.Check(nil))
	assert.NoError(t, encoding.Check(command("/ 4+2 compress encrypt key=k")))
}

func TestCheckWriter_KeepsTheNamedKeyOfARule(t *testing.T) {
	var rules []*messages.EncodingRule
	for _, text := range []string{"/ encrypt", "/pay encrypt key=a", "/pay2/ s3 encrypt key=a",
		"/b/ s3 encrypt key=a"} {
		rules = encoding.After(rules, command(text)).Rules
	}
	for text, allowed := range map[string]bool{
		"/x/ encrypt key=b": true, "/pay/ 4+2 encrypt key=a": true, "/b/ s3 encrypt key=b": true,
		"/pay encrypt": false, "/pay/x encrypt key=b": false, "/pay/ s3 encrypt": false, "/pay2/ s3 encrypt": false,
	} {
		assert.Equal(t, allowed, encoding.CheckWriter(rules, command(text)) == nil, text)
	}
}

func TestFor_EncryptsAnObjectIfAnyOfItsPossiblePathsIsEncrypted(t *testing.T) {
	rules := []*messages.EncodingRule{
		{Prefix: "/m/", Erasure: 7}, {Prefix: "/m/b/a/"}, {Prefix: "/m/b/secret", Encrypt: true, KeyName: "inner"},
		{Prefix: "/m/c/", Erasure: 7, Encrypt: true, KeyName: "own"}, {Prefix: "/m/c/f"},
	}
	for area, key := range map[string]string{
		model.ObjectStaging("/m/a/", 0):        "",
		model.ObjectStaging("/m/b/", 0):        "inner",
		model.ObjectStaging("/m/", 0):          "inner",
		model.ObjectStaging("/m/c/", 0):        "own", // a hash that matches a rule is not a path
		model.PrivateStaging("/m/b/", 1<<64-1): "",
	} {
		rule := encoding.For(rules, area+"f00d")
		assert.Equal(t, []any{key != "", key, uint32(7)}, []any{rule.Encrypt, rule.KeyName, rule.Erasure}, area)
	}
}

func TestGuard_HoldsAgainstOlderRulesAndRenames(t *testing.T) {
	rules := after("/m/a/x/ compress; /m/a/raw/ admin; /own/ encrypt key=k; /m/a/ admin encrypt key=k").Rules
	assert.Equal(t, "k", encoding.For(rules, "/m/a/x/f").KeyName)
	assert.False(t, encoding.For(rules, "/m/a/raw/f").Encrypt, "an admin's exception")
	for move, allowed := range map[[2]string]bool{
		{"/m/a/f", "/m/a/x/f"}: true, {"/m/a/", "/out/"}: true, {"/f", "/m/a/raw/f"}: true, {"/f", "/m"}: true,
		{"/f", "/m/a/x/f"}: false, {"/own/f", "/m/a/f"}: false, {"/d/", "/m/"}: false, {"/m/a/", "/m/a/b/"}: false,
	} {
		assert.Equal(t, allowed, encoding.CheckMove(rules, move[0], move[1]) == nil, move)
	}
}
