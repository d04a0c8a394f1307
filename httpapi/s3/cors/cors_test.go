package cors

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

const (
	anyGet  = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
	appRule = "<ID>app</ID><AllowedOrigin>https://*.app</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>" +
		"<AllowedMethod>GET</AllowedMethod><AllowedHeader>X-*-Meta-*</AllowedHeader>" +
		"<AllowedHeader>Date</AllowedHeader><ExposeHeader>Age</ExposeHeader><MaxAgeSeconds>0</MaxAgeSeconds>"
)

func configuration(rules ...string) string {
	return "<CORSConfiguration><CORSRule>" + strings.Join(rules, "</CORSRule><CORSRule>") +
		"</CORSRule></CORSConfiguration>"
}

func parse(t *testing.T, text string) *Config {
	c, err := Parse([]byte(text))
	require.NoError(t, err)
	return c
}

func requestHeader(origin, method, headers string) *fasthttp.RequestHeader {
	var request fasthttp.RequestHeader
	request.Set("Origin", origin)
	request.Set("Access-Control-Request-Method", method)
	request.Set("Access-Control-Request-Headers", headers)
	return &request
}

// summary returns the CORS headers of a response, separated by "|".
func summary(response *fasthttp.ResponseHeader) string {
	var values []string
	for _, name := range []string{
		"Allow-Origin", "Allow-Credentials", "Allow-Methods", "Allow-Headers", "Expose-Headers", "Max-Age",
	} {
		values = append(values, string(response.Peek("Access-Control-"+name)))
	}
	return strings.TrimRight(strings.Join(values, "|"), "|")
}

func TestPreflight(t *testing.T) {
	c := parse(t, configuration(appRule, anyGet))
	for _, row := range [][4]string{
		{"https://a.app", "PUT", "X-Amz-Meta-A, date", "https://a.app|true|PUT, GET|x-amz-meta-a, date|Age, ETag|0"},
		{"https://a.app", "GET", "", "https://a.app|true|PUT, GET||Age, ETag|0"},
		{"https://other", "GET", "", "*|false|GET||ETag"},
		{"https://a.app.evil", "PUT", "", "AccessForbidden"},
		{"http://a.app", "PUT", "", "AccessForbidden"},
		{"https://a.app", "DELETE", "", "AccessForbidden"},
		{"https://a.app", "PUT", "date,x-meta-a", "AccessForbidden"},
		{"https://other", "GET", "date", "AccessForbidden"},
		{"", "GET", "", "BadRequest"},
		{"https://a.app", "get", "", "BadRequest"},
		{"https://a.app", "GET", "a b", "BadRequest"},
		{"https://a.app", "GET", strings.Repeat("date,", maxRequestedHeaders) + "date", "BadRequest"},
	} {
		var response fasthttp.ResponseHeader
		err := c.Preflight(requestHeader(row[0], row[1], row[2]), &response)
		assert.Equal(t, row[3], s3err.Code(err)+summary(&response), "preflight %.40q", row[:3])
		assert.Equal(t, err == nil, string(response.Peek("Vary")) == vary)
	}
	assert.Equal(t, errNoRules, (*Config)(nil).Preflight(requestHeader("a", "GET", ""), nil))
}

func TestApply(t *testing.T) {
	c := parse(t, configuration(appRule, anyGet))
	for _, row := range [][3]string{
		{"https://a.app", "PUT", "https://a.app|true|PUT, GET||Age, ETag|0"},
		{"https://other", "PUT", ""},
		{"", "GET", ""},
	} {
		var response fasthttp.ResponseHeader
		(*Config)(nil).Apply(row[0], row[1], &response)
		c.Apply(row[0], row[1], &response)
		assert.Equal(t, row[2], summary(&response), row)
	}
}

func TestInvalidConfigurationIsRejected(t *testing.T) {
	for _, row := range [][2]string{
		{"<CORSConfiguration/>", "MalformedXML"},
		{configuration(anyGet + "<"), "MalformedXML"},
		{configuration("<AllowedOrigin>*</AllowedOrigin>"), "MalformedXML"},
		{configuration("<AllowedMethod>GET</AllowedMethod>"), "MalformedXML"},
		{configuration(anyGet + strings.Repeat(" ", maxBytes)), "MalformedXML"},
		{configuration(anyGet + "<AllowedOrigin>*a*</AllowedOrigin>"), `"*a*" can not have more than one wildcard`},
		{configuration(anyGet, anyGet+"<AllowedMethod>get</AllowedMethod>"), "Unsupported method is get"},
		{configuration(anyGet + "<AllowedHeader>a:</AllowedHeader>"), `"a:" contains invalid character`},
		{configuration(anyGet + "<ExposeHeader>a&#10;b</ExposeHeader>"), "contains invalid character"},
	} {
		_, err := Parse([]byte(row[0]))
		assert.ErrorContains(t, err, row[1])
	}
}

func TestXMLIsCompactAndHasTheNamespace(t *testing.T) {
	text := configuration(appRule, anyGet)
	c := parse(t, `<?xml version="1.0"?>`+strings.ReplaceAll(text, "><", ">\n <"))
	assert.Equal(t, strings.Replace(text, ">", ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`, 1), string(c.XML()))
}

func FuzzParse(f *testing.F) {
	f.Add(configuration(appRule, anyGet), "https://a.app", "date")
	f.Fuzz(func(t *testing.T, text, origin, headers string) {
		c, err := Parse([]byte(text))
		if err != nil {
			require.Contains(t, []string{"MalformedXML", "InvalidRequest"}, s3err.Code(err))
			return
		}
		if stored := c.XML(); len(stored) <= maxBytes {
			require.Equal(t, c, parse(t, string(stored)))
		}
		var response fasthttp.ResponseHeader
		err = c.Preflight(requestHeader(origin, "GET", headers), &response)
		require.Equal(t, err == nil, summary(&response) != "")
	})
}
