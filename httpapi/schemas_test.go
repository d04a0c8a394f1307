package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/admin"
	"tiercel/httpapi/api"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/request"
)

// answers and requests are the Go types of the schemas of the OpenAPI document, which have
// the same names.
var (
	answers = []any{
		api.Error{}, api.ErrorBody{}, api.Receipt{}, api.Listing{}, api.Moved{}, api.Retiered{}, api.BatchAnswer{},
		api.BatchItem{}, api.BatchEnded{},
		api.ClusterStatus{}, api.Master{}, api.Promotion{}, api.Worker{}, api.WorkerReport{}, api.WorkerList{},
		api.Disk{}, api.AddedDisk{}, api.Bucket{}, api.BucketList{},
		api.Job{}, api.JobList{}, api.RebalanceList{}, api.Move{}, api.Plan{},
		api.HostDrain{}, api.Maintenance{}, api.MaintenanceList{}, api.KeyAccount{},
		api.SealingRotation{},
		api.JoinTokenRequest{}, api.JoinToken{}, api.JoinTokenList{}, api.Authorities{}, api.Authority{},
		api.NodeCertificate{}, api.AuthorityChange{},
		api.Warning{}, api.Event{}, api.EventList{}, api.Identity{}, api.Decision{},
		api.Actors{}, api.Actor{}, api.NodeList{}, api.Node{}, api.Locations{}, api.Location{},
		api.AuditEffect{}, api.AuditPage{}, api.AuditRecord{}, api.AuditRules{},
		api.History{}, api.HistoryPoint{}, api.Traffic{}, api.RequestRates{},
		api.Replication{}, api.AffectedFile{}, api.AffectedFileList{}, api.Explanation{}, api.PlacementTerms{},
		api.PlacedVolume{}, api.Survival{}, api.WhatIf{}, api.LossEffect{},
		api.TierInfo{}, api.TierList{}, api.Quota{}, api.QuotaList{}, api.QuotaVerification{}, api.License{},
		api.Grant{},
		api.Credential{}, api.TokenList{}, api.S3KeyList{}, api.Principal{}, api.PrincipalList{}, api.Resumed{},
		api.Revoked{}, api.PersonalCredentials{}, api.ShareLink{},
		api.ClaimMapping{}, api.Issuer{}, api.IssuerList{}, api.SignInIssuer{}, api.SignIn{},
		api.VersionListing{}, api.VersioningRules{}, api.InitResult{}, api.FinalizedUpgrade{},
		api.Feed{}, api.Feeds{}, api.FeedRequest{}, api.Change{}, api.Changes{},
		api.Webhook{}, api.Webhooks{}, api.WebhookSubscription{}, api.WebhookRequest{},
		api.LifecycleRule{}, api.LifecycleRules{}, api.LifecycleEffect{}, api.FileCount{}, api.BackupList{},
		api.EncodingRule{}, api.EncodingRules{}, api.EncodingEstimate{}, api.FileEncoding{}, api.StatusEncoding{},
		api.Upload{}, api.UploadPart{}, api.UploadList{}, api.FileDetails{}, api.FileDetailsList{},
		api.Link{}, api.LinkList{}, api.LinkAmount{}, api.LinkCopy{}, api.LinkComparison{}, api.LinkRemoval{},
		api.LinkFile{}, api.LinkFileList{},
		api.Image{},
		api.Release{}, api.ReleaseList{}, api.ReleaseDiff{}, api.ReleaseChange{}, api.Staging{}, api.Lease{},
		api.StagingList{},
		api.MovedDirectory{},
	}
	requests = []any{
		api.Relocation{}, api.RetierRequest{}, api.BatchLine{}, api.BatchRead{}, api.PromoteRequest{},
		api.RebalanceRequest{}, api.JobRequest{},
		api.MaintenanceRequest{},
		api.DiskRequest{}, api.BucketRequest{},
		api.TierChange{}, api.QuotaChange{}, api.VersioningChange{}, api.Rollback{}, api.LinkRequest{},
		api.CredentialRequest{}, api.PrincipalRequest{}, api.ResumeRequest{}, api.IssuerRequest{},
		api.PersonalRequest{}, api.ShareLinkRequest{},
		api.RevokeRequest{},
		api.LockChange{},
		api.LinkChange{},
		api.ImageRequest{},
		api.PublishRequest{}, api.ActivateRequest{}, api.KeepRequest{}, api.StagingRequest{}, api.LeaseRequest{},
		api.TagRequest{}, api.BranchRequest{}, api.HashProgress{},
		api.UploadCompletion{}, api.BatchRange{}, api.BatchStat{},
		api.Config{}, // the schema is that of the change, too, in which every setting may be left out
	}
)

// schema is what the comparison needs of a JSON schema.
type schema struct {
	Ref        string `json:"$ref"`
	Type       any    // a name, or a list of names
	Format     string
	Required   []string
	Properties map[string]*schema
	Items      *schema
	Additional json.RawMessage `json:"additionalProperties"`
	OneOf      []*schema
	AllOf      []*schema
}

func TestOpenAPI_HasTheFieldsOfTheGoTypes(t *testing.T) {
	doc, _ := readDocument(t)
	c := newComparison(t, doc)
	compared := map[string]bool{}
	for i, value := range slices.Concat(answers, requests) {
		goType := reflect.TypeOf(value)
		c.request = i >= len(answers)
		compared[goType.Name()] = true
		c.value(goType.Name(), goType, refTo(goType.Name()))
	}
	for _, problem := range c.problems {
		t.Error(problem)
	}
	for name, s := range c.schemas {
		assert.True(t, compared[name] || s.Properties == nil,
			"the schema %s of openapi.json is compared with no Go type: add the type to httpapi/api and to the lists "+
				"of this test", name)
	}
}

func TestOpenAPI_EveryJSONBodyHasANamedSchema(t *testing.T) {
	doc, _ := readDocument(t)
	for path, methods := range doc.Paths {
		for method, raw := range methods {
			if method == "parameters" || !strings.HasPrefix(path, request.BasePath) {
				continue
			}
			type body struct {
				Content map[string]struct{ Schema schema }
			}
			var o struct {
				RequestBody body
				Responses   map[string]body
			}
			require.NoError(t, json.Unmarshal(raw, &o))
			o.Responses["the request"] = o.RequestBody
			for where, b := range o.Responses {
				for _, content := range b.Content {
					assert.Nil(t, content.Schema.Properties, "%s %s, %s: "+
						"give the schema a name below components/schemas and refer to it, so that it is compared "+
						"with its type in httpapi/api",
						method, path, where)
				}
			}
		}
	}
}

const schemaRefs = "#/components/schemas/"

func refTo(name string) *schema { return &schema{Ref: schemaRefs + name} }

// comparison finds the differences between Go types and schemas.
type comparison struct {
	schemas  map[string]*schema
	request  bool // the types are of requests: what may be left out may be sent all the same
	problems []string
}

func newComparison(t *testing.T, doc openAPI) *comparison {
	c := &comparison{schemas: map[string]*schema{}}
	for name, text := range doc.Components.Schemas {
		c.schemas[name] = new(schema)
		require.NoError(t, json.Unmarshal(text, c.schemas[name]), name)
	}
	return c
}

func (c *comparison) differ(where, format string, args ...any) {
	c.problems = append(c.problems, where+": "+fmt.Sprintf(format, args...))
}

// resolve returns the schema that s stands for, and whether null is allowed besides.
func (c *comparison) resolve(s *schema) (resolved *schema, nullable bool) {
	for _, one := range s.OneOf {
		if one.Type != "null" && s.Properties == nil {
			resolved, _ = c.resolve(one)
			return resolved, true
		}
	}
	if name, isRef := strings.CutPrefix(s.Ref, schemaRefs); isRef && c.schemas[name] != nil {
		return c.resolve(c.schemas[name])
	}
	if len(s.AllOf) > 0 { // those of the types that the Go type embeds
		whole := *s
		whole.AllOf, whole.Properties = nil, maps.Clone(s.Properties)
		for _, one := range s.AllOf {
			part, _ := c.resolve(one)
			maps.Copy(whole.Properties, part.Properties)
			whole.Required = slices.Concat(whole.Required, part.Required)
		}
		return &whole, false
	}
	if kinds, several := s.Type.([]any); several {
		return s, slices.Contains(kinds, any("null"))
	}
	return s, false
}

// value compares a Go type with the schema of its values, but for null.
func (c *comparison) value(where string, goType reflect.Type, s *schema) {
	s, _ = c.resolve(s)
	for goType.Kind() == reflect.Pointer {
		goType = goType.Elem()
	}
	if goType == reflect.TypeFor[time.Time]() { // of audit records, which are also stored
		goType = reflect.TypeFor[api.Timestamp]()
	}
	want := kindOf(goType)
	if kinds, several := s.Type.([]any); s.Type != want && !(several && slices.Contains(kinds, any(want))) {
		c.differ(where, "the Go type is %s, which is %q in JSON, and the schema says %v: "+
			"bring httpapi/api and openapi.json in line", goType, want, s.Type)
		return
	}
	if isTime := goType == reflect.TypeFor[api.Timestamp](); isTime != (s.Format == "date-time") {
		c.differ(where, "a moment is an api.Timestamp in Go and has \"format\": \"date-time\" in openapi.json; "+
			"here only one of them is so")
	}
	switch {
	case goType.Kind() == reflect.Struct:
		c.fields(where, goType, s)
	case want == "array" && s.Items != nil:
		c.value(where+"[]", goType.Elem(), s.Items)
	case goType.Kind() == reflect.Map && goType.Elem().Kind() != reflect.Interface:
		values := new(schema)
		if json.Unmarshal(s.Additional, values) != nil {
			c.differ(where, "the Go type is a map; say in openapi.json what its values are, with additionalProperties")
			return
		}
		c.value(where+"{}", goType.Elem(), values)
	}
}

// kindOf is how JSON schemas name what a Go type becomes.
func kindOf(goType reflect.Type) string {
	switch goType.Kind() {
	case reflect.Bool:
		return "boolean"
	case reflect.Float64:
		return "number"
	case reflect.Int, reflect.Int64, reflect.Uint64:
		return "integer"
	case reflect.Struct, reflect.Map:
		return "object"
	case reflect.Slice:
		if goType.Elem().Kind() != reflect.Uint8 { // else base64
			return "array"
		}
	}
	return "string"
}

// fields compares a struct with the properties of an object.
func (c *comparison) fields(where string, goType reflect.Type, s *schema) {
	missing := maps.Clone(s.Properties)
	for _, f := range reflect.VisibleFields(goType) {
		if f.Anonymous {
			continue // its fields follow
		}
		name, omits, _ := strings.Cut(f.Tag.Get("json"), ",")
		at := where + "." + name
		property := s.Properties[name]
		delete(missing, name)
		if property == nil {
			c.differ(at,
				"api.%s has this field and openapi.json does not: add it to the properties there, with a description",
				goType.Name())
			continue
		}
		c.presence(at, f.Type, omits != "", slices.Contains(s.Required, name), property)
		c.value(at, f.Type, property)
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		c.differ(where+"."+name,
			"openapi.json has this field and api.%s does not: add it to the struct in httpapi/api, with a comment",
			goType.Name())
	}
}

// presence compares when a field is null or absent.
func (c *comparison) presence(at string, goType reflect.Type, omits, required bool, property *schema) {
	_, nullable := c.resolve(property)
	null := goType.Kind() == reflect.Pointer && !omits
	switch {
	case required && omits:
		c.differ(at, "openapi.json requires it, and in Go it is left out when it is empty: take omitempty away, "+
			"or the name out of \"required\"")
	case !required && !omits && !c.request:
		c.differ(at,
			"in Go it is always there: add the name to \"required\" in openapi.json, or omitempty to the field")
	case null && !nullable:
		c.differ(at, "it is a pointer in Go, so it can be null: add \"null\" to its type in openapi.json, "+
			"or take the pointer away")
	case nullable && !null && !c.request && goType.Kind() != reflect.Map && goType.Kind() != reflect.Slice:
		c.differ(at, "it can be null in openapi.json: make it a pointer in Go, and say in its comment when it is null")
	}
}

// What is written without the types of package api, for speed or from a table, has their form.
func TestAnswers_WrittenByHandAreThoseOfTheGoTypes(t *testing.T) {
	w := inMemory(t, Config{})
	receipt := w.put("/a", []byte("x")).body
	assertForm[api.Receipt](t, receipt)
	assertForm[api.Listing](t, w.do("GET", fileURL, nil).body)
	assertForm[api.Error](t, w.get("/gone").body)
	assertForm[api.Moved](t,
		w.do("POST", "http://tiercel/api/v1/storage/move", strings.NewReader(`{"from":"/a","to":"/b"}`)).body)
	w.gw.onRetier = func(*model.RetierRequest) (*model.RetierResult, error) {
		return &model.RetierResult{
			Moved: 2, Unchanged: 1, Bytes: 30, Next: "/a/z",
			Failed: []model.RetierFailure{{Path: "/b", Err: model.Errorf(model.CodeClusterFull, "retier", "no room")}},
		}, nil
	}
	assertForm[api.Retiered](t,
		w.do("POST", "http://tiercel/api/v1/storage/retier", strings.NewReader(`{"path":"/b","tier":2}`)).body)
	assertForm[api.BatchAnswer](t,
		w.do("POST", batchURL, strings.NewReader(fixtures.Line("/c", "x")+"{}"),
			"Content-Type: "+batch.TypeNDJSON).body)
	config, err := json.Marshal(admin.ConfigTree(fixtures.Cluster().Settings))
	require.NoError(t, err)
	assertForm[api.Config](t, config)
}

// assertForm checks that an answer read into a T and written again is the same text.
func assertForm[T any](t *testing.T, answer []byte) {
	t.Helper()
	var value T
	require.NoError(t, json.Unmarshal(answer, &value), "%s", answer)
	again, err := json.Marshal(value)
	require.NoError(t, err)
	assert.Equal(t, strings.TrimSpace(string(answer)), string(again), "%T", value)
}
