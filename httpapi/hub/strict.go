package hub

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// A request has its whole effect, or is rejected. Query parameters are declared here, and the fields of a body by the
// struct into which its handler decodes it.

// parameters maps the name of a query parameter to the check of its value.
type parameters map[string]func(value string) bool

// parametersOf has the parameters of each resource that takes any.
var parametersOf = map[string]parameters{
	"/api/models":     searchParameters,
	"/api/datasets":   searchParameters,
	"resolve":         {"download": isBool, "noContentDisposition": isBool},
	"revision":        {"blobs": isBool, "expand": isInfoField},
	"tree":            {"recursive": isBool, "expand": isBool, "cursor": isText},
	"refs":            {"include_prs": isBool},
	"commits":         {"limit": isCount, "p": isCount},
	"preupload":       {"create_pr": isBool},
	"xet-write-token": {"create_pr": isBool},
	"commit":          {"create_pr": isBool},
	lfsResource:       {ticketParameter: isText},
	"xet":             {ticketParameter: isText},
}

var (
	isRepeatable = oneOf("expand", "filter", "search")
	takesPath    = oneOf("resolve", "tree", lfsResource, "xet")
	isTrue       = oneOf("true", "True", "1")
	isFalse      = oneOf("false", "False", "0")
)

func oneOf(values ...string) func(string) bool {
	return func(value string) bool { return slices.Contains(values, value) }
}

func isText(string) bool { return true }

func isBool(value string) bool { return isTrue(value) || isFalse(value) }

func isCount(value string) bool {
	_, err := strconv.ParseUint(value, 10, 63)
	return err == nil
}

func isInfoField(name string) bool { return fieldType(reflect.TypeFor[repoInfo](), name) != nil }

// checkURL rejects the parts of a URL that its handler would ignore.
func checkURL(t target, rawQuery []byte) error {
	if t.path != "" && !takesPath(t.resource) {
		return invalid("%q follows the revision; write a slash in a revision as %%2F", parse.Clip(t.path))
	}
	query, err := parse.Query(rawQuery)
	seen := map[string]bool{}
	for _, p := range query {
		if p.Key == "expand[]" && t.resource == "revision" {
			p.Key = "expand"
		}
		switch valid := parametersOf[t.resource][p.Key]; {
		case valid == nil:
			return parse.BadQuery("Tiercel does not support the parameter %q here; omit it", parse.Clip(p.Key))
		case !valid(p.Value):
			return parse.BadQuery("Tiercel does not support %q here", parse.Clip(p.Key+"="+p.Value))
		case seen[p.Key] && !isRepeatable(p.Key):
			return parse.BadQuery("the parameter %q is given twice", p.Key)
		}
		seen[p.Key] = true
	}
	return err
}

// flag reports whether a query parameter is true.
func (c call) flag(name string) bool { return isTrue(string(c.HTTP.QueryArgs().Peek(name))) }

// decodeJSON is json.Unmarshal into a struct, but rejects invalid UTF-8, and fields that are unknown, repeated or
// spelled in another case.
func decodeJSON(text []byte, into any) error {
	err := checkFields(jsontext.NewDecoder(bytes.NewBuffer(text)), reflect.TypeOf(into)) // reads a Buffer in place
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return invalid("the JSON is not accepted: %.200s", err)
	}
	return nil
}

// checkFields reads one value, which must have the objects and lists of a type. The decoder rejects repeated names.
func checkFields(in *jsontext.Decoder, t reflect.Type) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	first, err := in.ReadToken()
	switch kind := first.Kind(); {
	// A plain value is not checked here: json.Unmarshal rejects one of the wrong type.
	case kind != '{' && kind != '[':
		return err
	case kind == '{' && t.Kind() == reflect.Struct:
		for err == nil && in.PeekKind() != '}' {
			err = checkField(in, t)
		}
	case kind == '[' && t.Kind() == reflect.Slice:
		// Only the list of parts that completes an LFS upload may have more than maxListed items.
		limit := maxListed
		if t == reflect.TypeFor[[]completedPart]() {
			limit = model.MaxComposeParts
		}
		for items := 0; err == nil && in.PeekKind() != ']'; items++ {
			if items == limit {
				return fmt.Errorf("a list has more than %d items", limit)
			}
			err = checkFields(in, t.Elem())
		}
	default:
		return fmt.Errorf("%q has the wrong type", in.StackPointer())
	}
	if err == nil {
		_, err = in.ReadToken()
	}
	return err
}

func checkField(in *jsontext.Decoder, object reflect.Type) error {
	name, err := in.ReadToken()
	if err != nil {
		return err
	}
	t := fieldType(object, name.String())
	if t == nil {
		return fmt.Errorf("the field %q is not supported; omit it", parse.Clip(name.String()))
	}
	return checkFields(in, t)
}

// fieldType returns the type of the field of a struct that has a name in JSON, or nil. Without a tag, that is its name
// in Go with a lower-case first letter.
func fieldType(object reflect.Type, name string) reflect.Type {
	for i := range object.NumField() {
		f := object.Field(i)
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous {
			if t := fieldType(f.Type, name); t != nil {
				return t
			}
		} else if name == cmp.Or(tag, strings.ToLower(f.Name[:1])+f.Name[1:]) {
			return f.Type
		}
	}
	return nil
}
