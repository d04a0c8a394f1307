package cors

import (
	"encoding/xml"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"tiercel/httpapi/s3/s3err"
	"tiercel/messages/decode"
)

// maxBytes is S3's limit on the text of a configuration.
const maxBytes = 64 << 10

var methods = []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete}

// Config is the rules of one bucket. It is never modified.
type Config struct{ rules []rule }

type document struct {
	Rules []rule `xml:"CORSRule"`
}

type rule struct {
	ID            *string
	Origins       []string `xml:"AllowedOrigin"`
	Methods       []string `xml:"AllowedMethod"`
	Headers       []string `xml:"AllowedHeader"`
	Exposed       []string `xml:"ExposeHeader"`
	MaxAgeSeconds *int32
}

// Parse reads a new or a stored configuration. It must keep accepting every text that it has ever accepted, because
// stored rules that cannot be parsed allow nothing.
func Parse(text []byte) (*Config, error) {
	var d document
	if len(text) > maxBytes || decode.Small.XML(text, &d) != nil || len(d.Rules) == 0 {
		return nil, s3err.MalformedXML
	}
	for i := range d.Rules {
		if err := d.Rules[i].check(); err != nil {
			return nil, err
		}
	}
	return &Config{d.Rules}, nil
}

func (r *rule) check() error {
	if len(r.Origins) == 0 || len(r.Methods) == 0 {
		return s3err.MalformedXML
	}
	for _, origin := range r.Origins {
		if strings.Count(origin, "*") > 1 {
			return s3err.InvalidRequest(`AllowedOrigin "%s" can not have more than one wildcard.`, origin)
		}
	}
	for _, method := range r.Methods {
		if !slices.Contains(methods, method) {
			return s3err.InvalidRequest(
				"Found unsupported HTTP method in CORS config. Unsupported method is %s", method)
		}
	}
	for _, name := range slices.Concat(r.Headers, r.Exposed) {
		// The "*" of a pattern is a valid character of a header name, so wildcards pass this check.
		if name != "" && !httpguts.ValidHeaderFieldName(name) {
			return s3err.InvalidRequest(`AllowedHeader "%s" contains invalid character.`, name)
		}
	}
	return nil
}

// XML returns the configuration as a compact document in S3's namespace.
func (c *Config) XML() []byte {
	text, _ := xml.Marshal(struct { // cannot fail for strings and numbers
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ CORSConfiguration"`
		document
	}{document: document{c.rules}})
	return text
}
