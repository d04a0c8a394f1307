package s3

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // the protocol prescribes HMAC-SHA1
	"encoding/base64"
	"maps"
	"net/http"
	"net/mail"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
)

// upgradeSignature verifies a request with AWS Signature Version 2, which boto3 still uses for presigned URLs. It then
// signs the request with version 4 and the same key, because the library knows no other. Other requests stay unchanged.
func (f *files) upgradeSignature(ctx *fasthttp.RequestCtx) error {
	head, query := &ctx.Request.Header, ctx.QueryArgs()
	var access, signature, date string
	switch header := head.Peek("Authorization"); {
	case ctx.IsOptions(): // the URL of a preflight is signed for the request that follows
		return nil
	case len(header) > 4 && string(header[:4]) == "AWS " && slices.Contains(header, ':'):
		access, signature, _ = strings.Cut(string(header[4:]), ":")
		amzDate := string(head.Peek("X-Amz-Date"))
		if amzDate == "" {
			date = string(head.Peek("Date"))
		}
		at, err := mail.ParseDate(cmp.Or(amzDate, date))
		if err != nil {
			return s3err.GetAPIError(s3err.ErrMissingDateHeader)
		}
		if err := utils.ValidateDate(at); err != nil {
			return err
		}
	case len(header) == 0 && query.Has("AWSAccessKeyId"):
		take := func(name string) string {
			defer query.Del(name)
			return string(query.Peek(name))
		}
		access, signature, date = take("AWSAccessKeyId"), take("Signature"), take("Expires")
		if until, err := strconv.ParseInt(date, 10, 64); err != nil || until < time.Now().Unix() {
			return f.failure(denied("the presigned URL has expired"))
		}
		dropHeaders(query)
	default:
		return nil
	}
	secret, _, err := f.Keys.Key(access, time.Now())
	if err != nil {
		return s3err.GetInvalidAccessKeyIdErr(access)
	}
	text, h := f.signedTextV2(ctx, date), hmac.New(sha1.New, []byte(secret))
	h.Write([]byte(text))
	if !hmac.Equal(base64.StdEncoding.AppendEncode(nil, h.Sum(nil)), []byte(signature)) {
		return s3err.GetSignatureDoesNotMatchErr(access, text, signature, "", "", "")
	}
	return signV4(ctx, aws.Credentials{AccessKeyID: access, SecretAccessKey: secret})
}

// dropHeaders removes the copies of signed headers from a presigned URL. The request must have these headers, or its
// signature does not match.
func dropHeaders(query *fasthttp.Args) {
	var kept fasthttp.Args
	for name, value := range query.All() {
		lower := strings.ToLower(string(name))
		if !strings.HasPrefix(lower, "x-amz-") && lower != "content-type" && lower != "content-md5" {
			kept.AddBytesKV(name, value)
		}
	}
	kept.CopyTo(query)
}

// signedTextV2 returns the StringToSign of Signature Version 2. It covers each parameter that selects an operation.
func (f *files) signedTextV2(ctx *fasthttp.RequestCtx, date string) string {
	head, method := &ctx.Request.Header, string(ctx.Method())
	lines := []string{method, string(head.Peek("Content-Md5")), string(head.ContentType()), date}
	amz := make(map[string][]string)
	for name, value := range head.All() {
		if name := strings.ToLower(string(name)); strings.HasPrefix(name, "x-amz-") {
			amz[name] = append(amz[name], string(value))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(amz)) {
		lines = append(lines, name+":"+strings.Join(amz[name], ","))
	}
	resource := hostBucket(ctx, f.Domain) + string(ctx.URI().PathOriginal())
	var parameters []string
	signed := func(parameter string) bool {
		name, _, _ := strings.Cut(parameter, "=")
		selects := name != "" && cmp.Or(bucketActions[route{method, name}], objectActions[route{method, name}]) != ""
		return selects || name == "partNumber" || name == "versionId" || strings.HasPrefix(name, "response-")
	}
	for name, value := range ctx.QueryArgs().All() {
		if text := string(name); signed(text) {
			if len(value) > 0 {
				text += "=" + string(value)
			}
			// An escaped = or & must not hide a signed parameter in a name or in another parameter.
			if slices.Contains(name, '=') || slices.ContainsFunc(strings.Split(text, "&")[1:], signed) {
				text = url.QueryEscape(text)
			}
			parameters = append(parameters, text)
		}
	}
	if slices.Sort(parameters); len(parameters) > 0 {
		resource += "?" + strings.Join(parameters, "&")
	}
	return strings.Join(append(lines, resource), "\n")
}

// signV4 replaces the signature of a request.
func signV4(ctx *fasthttp.RequestCtx, key aws.Credentials) error {
	head, uri := &ctx.Request.Header, ctx.URI()
	path, err := url.PathUnescape(string(uri.PathOriginal()))
	if err != nil {
		return s3err.GetAPIError(s3err.ErrInvalidURI)
	}
	payload := cmp.Or(string(head.Peek("X-Amz-Content-Sha256")), unsignedPayload)
	head.Set("X-Amz-Content-Sha256", payload)
	twin := &http.Request{Method: string(ctx.Method()), Host: string(head.Host()), Header: http.Header{}}
	twin.URL = &url.URL{Opaque: "//host" + httpbinding.EscapePath(path, false), RawQuery: uri.QueryArgs().String()}
	for name, value := range head.All() {
		twin.Header.Add(string(name), string(value))
	}
	twin.Header.Del("Host")
	twin.Header.Del("Content-Length")
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	if err := signer.SignHTTP(ctx, key, twin, payload, "s3", Region, time.Now()); err != nil {
		return err
	}
	ctx.Request.SetRequestURI(httpbinding.EscapePath(path, false) + "?" + twin.URL.RawQuery)
	head.Set("X-Amz-Date", twin.Header.Get("X-Amz-Date"))
	head.Set("Authorization", twin.Header.Get("Authorization"))
	return nil
}
