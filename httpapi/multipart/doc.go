// Package multipart has what resumable uploads and the multipart uploads of S3 have in common.
//
// An upload is an empty file in model.UploadsDir, its record, and one file for each part in model.PartsDir. The log
// command ComposeFile turns the parts into one file and removes the record. The catalog lets abandoned uploads expire.
package multipart
