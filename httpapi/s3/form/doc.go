// Package form reads the HTML form of an S3 POST upload and checks it against its policy. It holds the fields in
// memory and streams the file. Package signature verifies the signature of the policy.
package form
