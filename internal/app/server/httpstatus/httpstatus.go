// Package httpstatus gives the fleet's errors the same status on the pages and in the API.
package httpstatus

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

type requestError struct {
	error
	status int
}

// Errorf refuses a request before it reaches the fleet.
func Errorf(status int, format string, args ...any) error {
	return requestError{fmt.Errorf(format, args...), status}
}

// Of returns the status for an error of Errorf or of the fleet, and 500 for any other.
func Of(err error) int {
	if own, ok := errors.AsType[requestError](err); ok {
		return own.status
	}
	switch {
	case errors.Is(err, fleet.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, fleet.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, fleet.ErrConflict):
		return http.StatusConflict
	case errors.Is(err, fleet.ErrBusy):
		return http.StatusTooManyRequests
	case errors.Is(err, fleet.ErrUnreachable):
		return http.StatusBadGateway
	}
	return http.StatusInternalServerError
}
