// Package multipart stores files that arrive in parts: the uploads of REST, S3 and links.
//
// An upload is an empty file in model.UploadsDir, its record, and one file for each part in model.PartsDir. The log
// command ComposeFile turns the parts into one file and removes the record. The catalog lets abandoned uploads expire.
// A protocol names uploads and parts, transfers content, chooses and checks the parts, and describes the file.
//
// Read first: upload.go, then complete.go.
package multipart
