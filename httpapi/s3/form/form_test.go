package form

import (
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"tiercel/httpapi/s3/s3err"
)

const testType = "multipart/form-data; boundary=B"

var testNow = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// encode returns a form of fields, each given as name=value.
func encode(fields ...string) string {
	var body strings.Builder
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		body.WriteString("--B\r\nContent-Disposition: form-data; name=\"" + name + "\"; filename=\"a.txt\"\r\n\r\n" +
			value + "\r\n")
	}
	return body.String() + "--B--\r\n"
}

func readAll(body io.Reader) (*Form, string, error) {
	f, err := Read(body, testType)
	if err != nil {
		return nil, "", err
	}
	content, err := io.ReadAll(f.File)
	return f, string(content), err
}

func TestRead_FieldsAndFile(t *testing.T) {
	content := strings.Repeat("x", 2*MaxFieldsBytes)
	f, got, err := readAll(strings.NewReader(
		encode("Key=d/${filename}", "X-Amz-Meta-A=1", "x-amz-meta-a=2", "file="+content, "submit=go")))
	want := map[string]string{"key": "d/a.txt", "x-amz-meta-a": "1,2"}
	if err != nil || got != content || !maps.Equal(f.Fields, want) {
		t.Fatalf("got %d bytes, %v, %v", len(got), f, err)
	}
}

func TestRead_Limits(t *testing.T) {
	room := MaxFieldsBytes - strings.Index(encode("key=", "file=CONTENT"), "CONTENT")
	const tooLarge = "MaxPostPreDataLengthExceeded"
	for name, c := range map[string]struct {
		fields []string
		want   string
	}{
		"at the limit": {[]string{"key=" + strings.Repeat("k", room), "file=x"}, ""},
		"above it":     {[]string{"key=" + strings.Repeat("k", room+1), "file=x"}, tooLarge},
		"many fields":  {append(slices.Repeat([]string{"x-amz-meta-a="}, maxFields), "key=k", "file=x"), tooLarge},
		"repeated key": {[]string{"key=a", "KEY=b", "file=x"}, "InvalidArgument"},
		"no key":       {[]string{"file=x", "key=k"}, "InvalidArgument"},
		"no file":      {[]string{"key=k"}, "InvalidArgument"},
	} {
		if _, _, err := readAll(strings.NewReader(encode(c.fields...))); s3err.Code(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestRead_LimitsTheKeyThatFilenamesExpandTo(t *testing.T) {
	body := encode("key="+strings.Repeat(fileVariable, 100), "file=x")
	body = strings.ReplaceAll(body, "a.txt", strings.Repeat("a", MaxFieldsBytes/50))
	if _, _, err := readAll(strings.NewReader(body)); err != errFieldsTooLarge {
		t.Errorf("got %v", err)
	}
}

func TestRead_ACutOffFormFails(t *testing.T) {
	body, broken := encode("key=k", "file=content"), errors.New("broken")
	for i := range len(body) - len("--\r\n") {
		if _, _, err := readAll(strings.NewReader(body[:i])); err == nil || s3err.From(err).Status != 400 {
			t.Errorf("cut at %d: %v", i, err)
		}
		if _, _, err := readAll(io.MultiReader(strings.NewReader(body[:i]), iotest.ErrReader(broken))); err != broken {
			t.Errorf("broken at %d: %v", i, err)
		}
	}
}

func check(document string, fields ...string) error {
	policy := "policy=" + base64.StdEncoding.EncodeToString([]byte(document))
	f, err := Read(strings.NewReader(encode(append([]string{policy, "key=dir/k"}, fields...)...)), testType)
	if err == nil {
		err = f.CheckPolicy("b", testNow)
	}
	if err == nil {
		_, err = io.ReadAll(f.File)
	}
	return err
}

const testPolicy = `{"expiration": "2030-01-01T00:00:01.000Z", "conditions": [{"bUcket": "b"},
	["Starts-With", "$Key", "dir/"], ["starts-with", "$content-type", "image/"], ["content-length-range", 2, "4"]]}`

func TestCheckPolicy_HoldsTheFormToItsPolicy(t *testing.T) {
	const image, denied, invalid = "content-type=image/png", "AccessDenied", "InvalidPolicyDocument"
	for name, c := range map[string]struct{ old, replacement, fields, want string }{
		"valid":          {"", "", image + " x-ignore-a=1 signature=s file=ab", ""},
		"largest":        {"", "", image + ",image/gif file=abcd", ""},
		"too large":      {"", "", image + " file=abcde", "EntityTooLarge"},
		"second range":   {`"4"]`, `4], ["content-length-range", 0, 9]`, image + " file=abcde", "EntityTooLarge"},
		"padded":         {"", "", image + " file=a pad=aaaa", "EntityTooSmall"},
		"second type":    {"", "", image + ",text/html file=ab", denied},
		"missing field":  {"", "", "file=ab", denied},
		"extra field":    {"", "", image + " acl=public-read file=ab", denied},
		"other bucket":   {`"b"`, `"c"`, image + " bucket=c file=ab", denied},
		"any bucket":     {`{"bUcket": "b"},`, "", image + " file=ab", denied},
		"other prefix":   {"dir/", "top/", image + " file=ab", denied},
		"prefix for eq":  {"Starts-With", "eq", image + " file=ab", denied},
		"expired":        {"2030", "2029", image + " file=ab", denied},
		"upper case":     {"conditions", "CONDITIONS", image + " file=ab", invalid},
		"negative size":  {" 2,", " -1,", image + " file=ab", invalid},
		"unknown clause": {"Starts-With", "ends-with", image + " file=ab", invalid},
	} {
		err := check(strings.Replace(testPolicy, c.old, c.replacement, 1), strings.Fields(c.fields)...)
		if s3err.Code(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(encode("key=${filename}", "x-amz-meta-a=1", "file=content", "submit=go"))
	f.Fuzz(func(t *testing.T, body string) {
		_, content, err := readAll(strings.NewReader(body))
		if (err != nil && s3err.From(err).Status >= 500) || !strings.Contains(body, content) {
			t.Fatalf("got %q, %v", content, err)
		}
	})
}

func FuzzPolicy(f *testing.F) {
	f.Add(testPolicy)
	f.Fuzz(func(t *testing.T, document string) {
		if err := check(document, "content-type=image/png", "file=abc"); err != nil && s3err.From(err).Status >= 500 {
			t.Fatal(err)
		}
	})
}
