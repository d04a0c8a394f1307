package lifecyclexml

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/messages/decode"
)

const daySeconds = 24 * 3600

// Configuration is the XML document.
type Configuration struct {
	Rules []Rule `xml:"Rule"`
}

// Rule is a lifecycle rule of S3. The source of a LifecycleRule is a list of them in JSON.
type Rule struct {
	Position   int    `xml:"-"` // in its configuration, from 1
	ID         string `xml:",omitempty"`
	Status     string
	Prefix     *string         `json:",omitempty"` // the older form of Filter
	Filter     *ruleFilter     `json:",omitempty"`
	Expiration *expiration     `json:",omitempty"`
	Transition *transition     `json:",omitempty"`
	Versions   *noncurrentDays `json:",omitempty" xml:"NoncurrentVersionExpiration"`
	Uploads    *uploadDays     `json:",omitempty" xml:"AbortIncompleteMultipartUpload"`
}

type (
	ruleFilter struct {
		Prefix *string     `json:",omitempty"`
		And    *ruleFilter `json:",omitempty"`
	}
	expiration struct {
		Days                      *int64 `json:",omitempty"`
		ExpiredObjectDeleteMarker *bool  `json:",omitempty"`
	}
	transition struct {
		Days         *int64
		StorageClass string
	}
	noncurrentDays struct {
		NoncurrentDays          *int64 `json:",omitempty"`
		NewerNoncurrentVersions *int64 `json:",omitempty"`
	}
	uploadDays struct{ DaysAfterInitiation *int64 }
)

// lifecycleElements lists the supported elements of a configuration, by their parent.
var lifecycleElements = map[string][]string{
	"":                       {"LifecycleConfiguration"},
	"LifecycleConfiguration": {"Rule"},
	"Rule": {
		"ID", "Status", "Prefix", "Filter", "Expiration", "Transition", "NoncurrentVersionExpiration",
		"AbortIncompleteMultipartUpload",
	},
	"Filter":                         {"Prefix", "And"},
	"And":                            {"Prefix"},
	"Expiration":                     {"Days", "ExpiredObjectDeleteMarker"},
	"Transition":                     {"Days", "StorageClass"},
	"NoncurrentVersionExpiration":    {"NoncurrentDays", "NewerNoncurrentVersions"},
	"AbortIncompleteMultipartUpload": {"DaysAfterInitiation"},
}

// Unsupported returns the error for a part of a configuration that would not be enforced.
func Unsupported(part string) error {
	return s3err.Unsupported("%s is not supported; nothing was changed", part)
}

func malformedRule(why string) error {
	return s3err.New(http.StatusBadRequest, s3err.MalformedXML.Code,
		"the lifecycle configuration is malformed: %s", why)
}

func badRule(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read lifecycle configuration", format, args...)
}

// limits has room for the most rules that a configuration may have.
var limits = decode.Limits{Depth: 16, Items: 16_000}

// Parse returns the rules of a configuration. It rejects every element that it would not enforce.
func Parse(text []byte) ([]Rule, error) {
	var config Configuration
	elements, err := limits.XMLDecoder(text)
	if err != nil {
		return nil, malformedRule(err.Error())
	}
	if err := checkElements(elements, ""); err != nil {
		return nil, err
	}
	if err := limits.XML(text, &config); err != nil {
		return nil, malformedRule(err.Error())
	}
	if n := len(config.Rules); n == 0 || n > model.MaxLifecycleRules {
		return nil, malformedRule(fmt.Sprintf("it must have 1 to %d rules", model.MaxLifecycleRules))
	}
	ids := map[string]bool{}
	for i := range config.Rules {
		r := &config.Rules[i]
		if (r.ID != "" && ids[r.ID]) || len(r.ID) > 255 {
			return nil, badRule("the ID of rule %d must be unique, and have at most 255 bytes", i+1)
		}
		if err := r.check(); err != nil {
			return nil, err
		}
		r.Position = i + 1
		ids[r.ID] = true
	}
	return config.Rules, nil
}

// checkElements reads the content of an element. It rejects unknown and repeated children, which decoding would drop.
func checkElements(d *xml.Decoder, parent string) error {
	for seen := map[string]bool{}; ; {
		token, err := d.Token()
		if _, end := token.(xml.EndElement); end || err == io.EOF {
			return nil
		} else if err != nil {
			return malformedRule(err.Error())
		}
		start, ok := token.(xml.StartElement)
		name := start.Name.Local
		switch known := slices.Contains(lifecycleElements[parent], name); {
		// Text and comments between the elements are skipped.
		case !ok:
			continue
		case !known && parent == "":
			return malformedRule("its root must be LifecycleConfiguration")
		case !known:
			return Unsupported(name + " in " + parent)
		case seen[name] && name != "Rule":
			return Unsupported("more than one " + name + " in " + cmp.Or(parent, "a request"))
		}
		seen[name] = true
		if err := checkElements(d, name); err != nil {
			return err
		}
	}
}

func (r *Rule) check() (err error) {
	// days keeps the first error in err. A missing number is an error, too.
	days := func(name string, n *int64, least int64) {
		most := int64(model.MaxKeepSeconds / daySeconds)
		if err == nil && (n == nil || *n < least || *n > most) {
			err = badRule("%s must be a number from %d to %d", name, least, most)
		}
	}
	switch {
	case r.Status != "Enabled" && r.Status != "Disabled":
		return malformedRule("the Status of a rule must be Enabled or Disabled")
	case len(r.prefixes()) > 1:
		return malformedRule("a rule has more than one Prefix")
	case r.Expiration == nil && r.Transition == nil && r.Versions == nil && r.Uploads == nil:
		return badRule("a rule needs at least one action")
	}
	// An Expiration needs Days, unless it is only about delete markers.
	if e := r.Expiration; e != nil && (e.Days != nil || e.ExpiredObjectDeleteMarker == nil) {
		days("Days of Expiration", e.Days, 1)
	}
	if t := r.Transition; t != nil {
		// These are the tiers 2 and 3. An unknown class is rejected in the same way as a class of tier 1.
		if tier, _ := storageclass.Tier(t.StorageClass); tier != model.TierImportant && tier != model.TierRebuildable {
			return badRule("a Transition to %q is not supported; use STANDARD_IA or REDUCED_REDUNDANCY", t.StorageClass)
		}
		days("Days of Transition", t.Days, 0)
	}
	if v := r.Versions; v != nil {
		if n := v.NewerNoncurrentVersions; n != nil && (*n < 1 || *n > model.MaxKeptVersions) {
			return badRule("NewerNoncurrentVersions must be a number from 1 to %d", model.MaxKeptVersions)
		}
		if v.NoncurrentDays != nil || v.NewerNoncurrentVersions == nil { // as in MinIO, the number needs no days
			days("NoncurrentDays", v.NoncurrentDays, 1)
		}
	}
	if r.Uploads != nil {
		days("DaysAfterInitiation", r.Uploads.DaysAfterInitiation, 1)
	}
	return err
}

// prefixes returns the Prefix elements of a rule. A valid rule has at most one.
func (r *Rule) prefixes() (all []string) {
	// A Prefix can be in the rule itself, in its Filter, or in the And of that. Walk the three as one chain.
	for f := (&ruleFilter{Prefix: r.Prefix, And: r.Filter}); f != nil; f = f.And {
		if f.Prefix != nil {
			all = append(all, *f.Prefix)
		}
	}
	return all
}

// keyPrefix returns the prefix of the keys that a valid rule covers.
func (r *Rule) keyPrefix() string { return strings.Join(r.prefixes(), "") }
