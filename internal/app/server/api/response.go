package api

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
)

const mediaProblem = "application/problem+json"

// problem is the form of every error, after RFC 9457.
type problem struct {
	Status int    `json:"status" doc:"The HTTP status."`
	Title  string `json:"title" doc:"The name of the HTTP status."`
	Detail string `json:"detail" doc:"A human-readable error message. The wording may change."`
}

func invalid(format string, args ...any) error {
	return httpstatus.Errorf(http.StatusBadRequest, format, args...)
}

// Error writes an error response. It is an access.ErrorFunc.
func Error(w http.ResponseWriter, _ *http.Request, status int, message string) {
	w.Header().Set("Content-Type", mediaProblem)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(problem{status, http.StatusText(status), message}) // fails only if the client has left
}

// fallible is a handler whose error becomes the response.
type fallible func(http.ResponseWriter, *http.Request) error

func (handle fallible) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := handle(w, r); err != nil {
		access.Note(r.Context(), "error", err.Error())
		Error(w, r, httpstatus.Of(err), err.Error())
	}
}

// writeJSON writes nothing if it returns an error.
func writeJSON(w http.ResponseWriter, status int, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	w.Header().Set("Content-Type", mediaJSON)
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n')) // fails only if the client has left
	return nil
}
