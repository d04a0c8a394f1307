// Package s3err defines the errors of the S3 protocol and their XML form. Codes, statuses and fixed messages are those
// of Amazon S3 (https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html), because clients compare them.
package s3err
