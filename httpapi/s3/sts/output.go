package sts

import (
	"encoding/xml"
	"net/http"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

const namespace = "https://sts.amazonaws.com/doc/2011-06-15/"

// result has the elements of the results of all actions.
type result struct {
	XMLName         xml.Name
	Credentials     *credentials
	AssumedRoleUser *roleUser
	Subject         string `xml:"SubjectFromWebIdentityToken,omitempty"`
	Provider        string `xml:",omitempty"`
	Account         string `xml:",omitempty"`
	ARN             string `xml:"Arn,omitempty"`
	UserID          string `xml:"UserId,omitempty"`
}

type credentials struct {
	AccessKeyID                               string `xml:"AccessKeyId"`
	SecretAccessKey, SessionToken, Expiration string
}

type roleUser struct {
	ARN string `xml:"Arn"`
	ID  string `xml:"AssumedRoleId"`
}

type success struct {
	Result    *result
	RequestID string `xml:"ResponseMetadata>RequestId"`
}

type failure struct {
	Type      string `xml:"Error>Type"`
	Code      string `xml:"Error>Code"`
	Message   string `xml:"Error>Message"`
	RequestID string `xml:"RequestId"`
}

// errorOf returns an error with the code and the status that STS has for it.
func errorOf(err error) *s3err.Error {
	e := *s3err.From(err)
	switch e.Code {
	case "InvalidAccessKeyId", "InvalidToken":
		e.Status = http.StatusForbidden
		e.Code = "InvalidClientTokenId"
		e.Message = "The access key or the security token included in the request is invalid."
	case "ExpiredToken":
		e.Status = http.StatusForbidden
	case "RequestTimeTooSkewed":
		e.Code = "SignatureDoesNotMatch"
	case "AuthorizationHeaderMalformed":
		e.Code = "IncompleteSignature"
	case "SlowDown":
		e.Code = "Throttling"
	case "InternalError":
		e.Code = "InternalFailure"
	}
	return &e
}

// respond writes c.Sent, or else out.
func (c *call) respond(response *fasthttp.Response, out *result) {
	root := c.Action + "Response"
	body := any(success{out, c.front.ID()})
	if e := c.Sent; e == nil {
		out.XMLName.Local = c.Action + "Result"
	} else {
		fault := "Sender"
		if e.Status >= http.StatusInternalServerError {
			fault = "Receiver"
		}
		root = "ErrorResponse"
		body = failure{fault, e.Code, e.Message, c.front.ID()}
		response.SetStatusCode(e.Status)
	}
	response.Header.Set("x-amzn-RequestId", c.front.ID())
	response.Header.Set("Cache-Control", "no-store")
	response.Header.SetContentType("text/xml")
	start := xml.StartElement{Name: xml.Name{Space: namespace, Local: root}}
	_ = xml.NewEncoder(response.BodyWriter()).EncodeElement(body, start) // writing strings to memory cannot fail
}
