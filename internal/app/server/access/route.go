package access

import (
	"net/http"
	"time"
)

// Route is a handler with what the server must know to guard it.
type Route struct {
	// Pattern is a pattern of http.ServeMux with a method, such as "POST /runs/{run}/cancel".
	Pattern string
	// Role is the least role that may use the route.
	Role Role
	// Act names the route in the audit log, such as "run.cancel". Every method but GET needs one.
	// A response with a status of 400 or more is recorded as refused or failed.
	Act     string
	Handler http.Handler

	// Stream marks an event stream or a long download. It has no time limit and counts as an open stream. Its context
	// is cancelled when the credential expires or is revoked, and when the server stops.
	Stream bool
	// Timeout replaces the default time limit of 30 seconds.
	Timeout time.Duration
	// MaxBody replaces the default limit of 64 KiB on the request's body.
	MaxBody int64
	// Verify identifies the sender of a public act, such as a webhook by its signature, and every public act needs
	// it. The handler can read the body again. An error is shown to the sender with status 401.
	Verify func(r *http.Request, body []byte) (Person, error)
}

// Paths that the server handles itself.
const (
	// SignInPath shows the sign-in page, and takes its form by POST, with the fields "token" and "next".
	SignInPath = "/signin"
	// SignOutPath ends the session by POST.
	SignOutPath = "/signout"
)

// SignInPage is what the sign-in page offers.
type SignInPage struct {
	// Next is the value of the form's hidden field "next".
	Next string
	// Problem says why the last attempt failed, if it did.
	Problem string
	// ProviderURL is the target of a link that signs in by OpenID Connect, if that is configured.
	ProviderURL string
	// Link says that the server has printed a sign-in link to its terminal.
	Link bool
}

// ErrorFunc writes a whole response that refuses a request. The message is a sentence for people.
type ErrorFunc func(w http.ResponseWriter, r *http.Request, status int, message string)

// Renderer draws the pages that the server shows itself. Each method writes the status and the body.
type Renderer interface {
	SignIn(w http.ResponseWriter, r *http.Request, status int, page SignInPage)
	Error(w http.ResponseWriter, r *http.Request, status int, message string)
}
