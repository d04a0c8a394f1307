package files

import (
	"errors"
	"fmt"
	"syscall"

	"tiercel/cluster/model"
)

// Error turns an error of the file system into a coded one: cluster_full when the disk is
// full, else the code given. It returns nil if err is nil. The text in what
// becomes the message; err, which may contain local paths, is kept separately for logs.
func Error(code model.Code, op, what string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return Errorf(err, model.CodeClusterFull, op,
			"%s: the disk is full; free space in the data directory or add a worker", what)
	}
	return Errorf(err, code, op, "%s", what)
}

// Unavailable is Error with the code unavailable and a formatted message.
func Unavailable(err error, op, format string, args ...any) error {
	return Error(model.CodeUnavailable, op, fmt.Sprintf(format, args...), err)
}

// Errorf is model.Errorf with a cause, err, that is kept out of the message.
func Errorf(err error, code model.Code, op, format string, args ...any) *model.Error {
	e := model.Errorf(code, op, format, args...)
	e.Err = err
	return e
}

// ReadFailure marks err as an I/O error, as opposed to corrupt content.
func ReadFailure(err error) error { return readError{err} }

// IsReadFailure reports whether err, or an error that it wraps, was marked by ReadFailure.
func IsReadFailure(err error) bool {
	var d readError
	return errors.As(err, &d)
}

type readError struct{ error }

func (e readError) Unwrap() error { return e.error }
