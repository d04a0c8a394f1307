// Package uploads has the handlers for resumable uploads: a file is sent in parts and then composed.
package uploads
