// Package multipart stores files that arrive in parts: the uploads of REST, S3 and links.
//
// The catalog has a row for each upload and each part. The log command ComposeFile turns the parts into one file and
// ends the upload. The catalog lets abandoned uploads expire.
// A protocol names uploads and parts, transfers content, chooses and checks the parts, and describes the file.
//
// Read first: upload.go, then complete.go. copy.go makes a part of a range of a file.
package multipart
