package signature

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

const (
	testScope = "20300102/auto/s3/aws4_request"
	testStamp = "20300102T030405Z"
)

var (
	testNow = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	testKey = aws.Credentials{AccessKeyID: "AK", SecretAccessKey: "secret"}
)

func newVerifier() *Verifier {
	return &Verifier{
		Secret: func(access, _ string, _ time.Time) (string, error) {
			if access != "AK" {
				return "", s3err.InvalidAccessKeyID
			}
			return "secret", nil
		},
		Subresource: func(name string) bool { return name == "acl" || name == "tagging" || name == "uploadId" },
	}
}

// wire is a request before it is parsed.
type wire struct {
	method, target string
	headers        []string
}

func (w wire) with(headers ...string) wire {
	w.headers = slices.Concat(w.headers, headers)
	return w
}

func (w wire) replace(old, replacement string) wire {
	w.target = strings.Replace(w.target, old, replacement, 1)
	w.headers = strings.Split(strings.Replace(strings.Join(w.headers, "\n"), old, replacement, 1), "\n")
	return w
}

// parse returns nil if the request is not valid HTTP.
func (w wire) parse() *Request {
	h := new(fasthttp.RequestHeader)
	text := w.method + " " + w.target + " HTTP/1.1\r\n" + strings.Join(w.headers, "\r\n") + "\r\n\r\n"
	if h.Read(bufio.NewReaderSize(strings.NewReader(text), 1<<16)) != nil {
		return nil
	}
	rawPath, query, _ := strings.Cut(string(h.RequestURI()), "?")
	path, _ := url.PathUnescape(rawPath)
	r := &Request{Method: w.method, Host: string(h.Host()), RawPath: rawPath, Path: path, Header: h}
	r.Headers = AppendHeaders(nil, h)
	if bucket, found := strings.CutSuffix(r.Host, ".s3.test"); found {
		r.HostBucket = bucket
	}
	var args fasthttp.Args
	args.Parse(query)
	for name, value := range args.All() {
		r.Query = append(r.Query, Param{string(name), string(value)})
	}
	return r
}

// outcome returns the access key, the code of the error, or "anonymous".
func (w wire) outcome(v *Verifier, now time.Time) string {
	switch s, err := v.Verify(w.parse(), now); {
	case err != nil:
		return s3err.Code(err)
	case s == nil:
		return "anonymous"
	default:
		return s.AccessKey
	}
}

// sdkSigned returns a PUT that the AWS SDK has signed.
func sdkSigned(t testing.TB, presign bool, region, path string, query url.Values, header http.Header) wire {
	t.Helper()
	u := &url.URL{Scheme: "http", Host: "s3.test", Path: path, RawPath: httpbinding.EscapePath(path, false)}
	r := &http.Request{Method: http.MethodPut, URL: u, Header: header.Clone()}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping, o.DisableHeaderHoisting = true, true })
	u.RawQuery = query.Encode()
	var target string
	var err error
	if presign {
		u.RawQuery += "&X-Amz-Expires=60"
		target, _, err = signer.PresignHTTP(context.Background(), testKey, r, unsignedPayload, "s3", region, testNow)
	} else {
		r.Header.Set(hashHeader, unsignedPayload)
		err = signer.SignHTTP(context.Background(), testKey, r, unsignedPayload, "s3", region, testNow)
		target = u.String()
	}
	if err != nil {
		t.Fatal(err)
	}
	w := wire{r.Method, strings.TrimPrefix(target, "http://s3.test"), []string{"Host: s3.test"}}
	for name, values := range r.Header {
		for _, value := range values {
			w = w.with(name + ": " + value)
		}
	}
	return w
}

func TestVerify_AgreesWithTheSDKAndRejectsEachMutation(t *testing.T) {
	v, random := newVerifier(), rand.New(rand.NewPCG(1, 2))
	text := func() (s string) {
		letters := []rune("abZ09  //..%+&=?#,;:~*_-é世")
		for range random.IntN(8) {
			s += string(letters[random.IntN(len(letters))])
		}
		return s
	}
	for i := range 400 {
		query := url.Values{"versionId": {"VERSION"}}
		header := http.Header{"X-Amz-Acl": {"private"}, "X-Amz-Copy-Source": {"b/one,two"}}
		for range random.IntN(4) {
			query.Add("q"+text(), text())
			header.Add(fmt.Sprint("X-Amz-Meta-", random.IntN(3)), "v"+text())
		}
		w := sdkSigned(t, i%2 == 0, fmt.Sprint("region-", random.IntN(9)), "/bucket/"+text()+"KEY", query, header)
		if got := w.outcome(v, testNow); got != "AK" || ClaimedKey(w.parse()) != "AK" {
			t.Fatalf("%q: %s", w, got)
		}
		for name, changed := range map[string]wire{
			"method": {"DELETE", w.target, w.headers}, "bucket": w.replace("/bucket", "/other"),
			"key": w.replace("KEY", "KEY/"), "slash": w.replace("/bucket/", "/bucket//"),
			"host": w.replace("s3.test", "other.s3.test"), "value": w.replace("VERSION", "other"),
			"subresource": w.replace("?", "?acl&"), "header": w.replace("private", "public-read"),
			"dropped header": w.replace("X-Amz-Acl", "Other"), "added header": w.with("X-Amz-Tagging: a=b"),
			"split header": w.replace("one,two", "one\nX-Amz-Copy-Source: two"),
			"region":       w.replace("region-", "other-"), "time": w.replace(testStamp, "20300102T030406Z"),
			"second mechanism": w.replace("?", "?AWSAccessKeyId=AK&"),
		} {
			if got := changed.outcome(v, testNow); got == "AK" || got == "anonymous" {
				t.Fatalf("changed %s is accepted: %q", name, changed)
			}
		}
	}
}

func signV4(text string) string {
	key := []byte("AWS4secret")
	for _, step := range append(strings.Split(testScope, "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(step))
		key = mac.Sum(nil)
	}
	return hex.EncodeToString(key)
}

func hashOf(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// handSigned returns a GET with the signature of the given path, query and header lines.
func handSigned(target, path, query, lines, names string) wire {
	canonical := strings.Join([]string{"GET", path, query, lines, names, emptyHash}, "\n")
	signature := signV4(algorithm + "\n" + testStamp + "\n" + testScope + "\n" + hashOf(canonical))
	return wire{"GET", target, []string{"Host: h", "X-Amz-Date: " + testStamp, fmt.Sprintf(
		"Authorization: %s Credential=AK/%s,SignedHeaders=%s,Signature=%s", algorithm, testScope, names, signature)}}
}

func TestVerify_Version4(t *testing.T) {
	const lines, names = "host:h\nx-amz-date:" + testStamp + "\n", "host;x-amz-date"
	plain := handSigned("/b", "/b", "", lines, names)
	link := sdkSigned(t, true, "auto", "/b/k", nil, http.Header{})
	for name, c := range map[string]struct {
		wire
		later time.Duration
		want  string
	}{
		"no credentials": {wire{"GET", "/b?Expires=1", []string{"Host: h", "Authorization: "}}, 0, "anonymous"},
		"signed as sent": {handSigned("/b/a(1)?z&a=/", "/b/a(1)", "z&a=/", lines, names), 0, "AK"},
		"canonical":      {handSigned("/b/(?az&a{=/", "/b/%28", "a%7B=%2F&az=", lines, names), 0, "AK"},
		"Expect dropped": {handSigned("/b", "/b", "", "expect:100-continue\n"+lines, "expect;"+names), 0, "AK"},
		"tab": {
			handSigned("/b", "/b", "", lines+"x-amz-meta-a:1 2\n", names+";x-amz-meta-a").with("x-amz-meta-a: 1\t 2"),
			0, "AK",
		},
		"unsigned host":     {handSigned("/b", "/b", "", lines[7:], "x-amz-date"), 0, "AccessDenied"},
		"listed twice":      {plain.replace("=host", "=host;host"), 0, "AuthorizationHeaderMalformed"},
		"body without hash": {plain.with("Content-Length: 1"), 0, "InvalidRequest"},
		"unknown key":       {plain.replace("AK/", "XX/"), 0, "InvalidAccessKeyId"},
		"old":               {plain, 16 * time.Minute, "RequestTimeTooSkewed"},
		"early":             {plain, -16 * time.Minute, "RequestTimeTooSkewed"},
		"URL in time":       {link, time.Minute, "AK"},
		"URL expired":       {link, 61 * time.Second, "AccessDenied"},
		"URL of the future": {link, -time.Hour, "AccessDenied"},
		"URL for 8 days":    {link.replace("Expires=60", "Expires=691200"), 0, "AuthorizationQueryParametersError"},
		"URL and hash":      {link.with(hashHeader + ": " + unsignedPayload), 0, "AccessDenied"},
		"URL and header":    {link.with(plain.headers[2]), 0, "InvalidArgument"},
	} {
		if got := c.outcome(newVerifier(), testNow.Add(c.later)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestVerify_ACachedKeyDoesNotOutliveItsSecret(t *testing.T) {
	v, w := newVerifier(), sdkSigned(t, false, "auto", "/b/k", nil, http.Header{})
	before, old := w.outcome(v, testNow), v.keys.slot("secret", testScope).Load()
	v.Secret = func(string, string, time.Time) (string, error) { return "rotated", nil }
	v.keys.slot("rotated", testScope).Store(old) // a collision
	if after := w.outcome(v, testNow); before != "AK" || after != "SignatureDoesNotMatch" {
		t.Errorf("got %s, then %s", before, after)
	}
}

func signV2(text string) string {
	mac := hmac.New(sha1.New, []byte("secret"))
	mac.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func TestVerify_Version2(t *testing.T) {
	link := func(target, signed string, seconds int64) wire {
		until := fmt.Sprint(testNow.Unix() + seconds)
		return wire{"GET", target + "&AWSAccessKeyId=AK&Expires=" + until + "&Signature=" +
			url.QueryEscape(signV2("GET\n\n\n"+until+"\n"+signed)), []string{"Host: s3.test"}}
	}
	date := testNow.Format(http.TimeFormat)
	header := wire{"GET", "/b", []string{"Host: h", "Date: " + date,
		"Authorization: AWS AK:" + signV2("GET\n\n\n"+date+"\n/b/")}}
	two := link("/b/k?versionId=1&response-a=x", "/b/k?response-a=x&versionId=1", 9)
	amz := link("/b/k?x-amz-a=1&x-amz-b=2", "x-amz-a:1\nx-amz-b:2\n/b/k", 9)
	hosted := link("/k?", "/b/k", 9)
	const wrong = "SignatureDoesNotMatch"
	for name, c := range map[string]struct {
		wire
		want string
	}{
		"bucket with slash": {header, "AK"},
		"key with slash":    {link("/b/k?", "/b/k/", 9), wrong},
		"old header":        {header.replace("2030", "2029"), "RequestTimeTooSkewed"},
		"expired":           {link("/b/k?", "/b/k", -1), "AccessDenied"},
		"seven days":        {link("/b/k?", "/b/k", 7*86400), "AK"},
		"eight days":        {link("/b/k?", "/b/k", 8*86400), "AccessDenied"},
		"parameters":        {two, "AK"},
		"subresource":       {two.replace("?", "?acl&"), wrong},
		"hidden in a value": {two.replace("versionId=1&response-a=x", "response-a=x%26versionId=1"), wrong},
		"hidden in a name":  {two.replace("response-a=x", "response-a%3Dx"), wrong},
		"operation twice":   {link("/b/k?acl&versionId=1", "/b/k?acl?acl&versionId=1", 9), "AK"},
		"operation in path": {link("/b/k?acl&versionId=1", "/b/k?acl?versionId=1", 9), "AK"},
		"second operation":  {link("/b/k?acl&tagging", "/b/k?acl?acl", 9), wrong},
		"listing":           {link("/b?list-type=2", "/b?list-type=2", 9), "AK"},
		"query headers":     {amz, "AK"},
		"equal header":      {amz.with("X-Amz-A: 1"), "AK"},
		"other header":      {amz.replace("a=1", "a=3").with("X-Amz-A: 1"), wrong},
		"added header":      {amz.with("X-Amz-C: 1"), wrong},
		"added parameter":   {amz.replace("?", "?X-Amz-Acl=1&"), wrong},
		"hidden header":     {amz.replace("&x-amz-b=", "%0Ax-amz-b:"), wrong},
		"host bucket":       {hosted.replace("s3.test", "b.s3.test"), "AK"},
		"other host bucket": {hosted.replace("s3.test", "c.s3.test"), wrong},
	} {
		if got := c.outcome(newVerifier(), testNow); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestVerifyForm_ChecksThePolicysSignature(t *testing.T) {
	for _, fields := range []map[string]string{
		{"policy": "p", "awsaccesskeyid": "AK", "signature": signV2("p")},
		{
			"policy": "p", "x-amz-algorithm": algorithm, "x-amz-credential": "AK/" + testScope,
			"x-amz-date": testStamp, "x-amz-signature": signV4("p"),
		},
	} {
		v := newVerifier()
		if s, err := v.VerifyForm(fields, testNow.Add(24*time.Hour)); err != nil || s.AccessKey != "AK" {
			t.Errorf("%v: %v", fields, err)
		}
		if _, err := v.VerifyForm(fields, testNow.Add(8*24*time.Hour)); fields["x-amz-date"] != "" && err == nil {
			t.Error("a Version 4 form is valid for more than a week")
		}
		if _, err := v.VerifyForm(fields, testNow.Add(-time.Hour)); fields["x-amz-date"] != "" && err == nil {
			t.Error("a Version 4 form is valid before its date")
		}
		fields["policy"] = "q"
		if _, err := v.VerifyForm(fields, testNow); s3err.Code(err) != "SignatureDoesNotMatch" {
			t.Errorf("another policy: %v", err)
		}
		delete(fields, "policy")
		if _, err := v.VerifyForm(fields, testNow); s3err.Code(err) != "InvalidArgument" {
			t.Errorf("no policy: %v", err)
		}
	}
	if s, err := newVerifier().VerifyForm(map[string]string{"key": "k"}, testNow); s != nil || err != nil {
		t.Errorf("anonymous: %v, %v", s, err)
	}
}

// FuzzVerify checks that no input is accepted for a key whose secret has signed none of the seeds.
func FuzzVerify(f *testing.F) {
	for _, presign := range []bool{false, true} {
		w := sdkSigned(f, presign, "auto", "/b/k", nil, http.Header{})
		f.Add(w.target, strings.Join(w.headers, "\r\n"))
	}
	f.Add("/b?acl&x-amz-a=1&AWSAccessKeyId=AK&Expires=9999999999&Signature=x", "Host: h")
	f.Add("/b", "Host: h\r\nAuthorization: AWS AK:x\r\nDate: "+testNow.Format(http.TimeFormat))
	v := newVerifier()
	v.Secret = func(string, string, time.Time) (string, error) { return "another", nil }
	f.Fuzz(func(t *testing.T, target, headers string) {
		if r := (wire{"PUT", target, []string{headers}}).parse(); r != nil {
			if s, err := v.Verify(r, testNow); s != nil || (err != nil && s3err.From(err).Status >= 500) {
				t.Fatalf("%q: got %v, %v", ClaimedKey(r), s, err)
			}
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	for _, presign := range []bool{false, true} {
		b.Run(fmt.Sprint("presigned=", presign), func(b *testing.B) {
			w := sdkSigned(b, presign, "auto", "/bucket/some/key", url.Values{"x-id": {"PutObject"}}, http.Header{})
			v, r := newVerifier(), w.with("User-Agent: benchmark", "Accept-Encoding: identity").parse()
			b.ReportAllocs()
			for b.Loop() {
				if s, err := v.Verify(r, testNow); s == nil {
					b.Fatal(err)
				}
			}
		})
	}
}
