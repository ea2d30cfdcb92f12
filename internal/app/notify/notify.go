// Package notify tells people about runs, at the moments that a site asks for. It is a sink of events; what it sends was
// redacted before.
package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// Target is where to tell, and of what.
type Target struct {
	Name string
	URL  secret.String
	On   []string
	// Unreadable says why the URL is empty, if that is known.
	Unreadable string
}

// Sender sends one message.
type Sender func(ctx context.Context, url secret.String, title, body string) error

// sendWithin bounds one message.
const sendWithin = 15 * time.Second

// Send makes one attempt to send a message, and succeeds only if the service has accepted it. The URL is not in the
// error: it mostly holds a token.
func Send(ctx context.Context, url secret.String, title, body string) error {
	return sendThrough(ctx, http.DefaultTransport.(*http.Transport), url, title, body)
}

// sendThrough takes the proxy, the dialer and the trusted certificates from network.
func sendThrough(ctx context.Context, network *http.Transport, url secret.String, title, body string) (err error) {
	defer survive(&err)
	to, err := resolve(url.Reveal())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendWithin)
	defer cancel()
	c := &call{network: network.Clone(), secrets: secretsOf(to.url), progress: progressOf(ctx), whole: body}
	c.network.DisableKeepAlives = true // the next message comes hours later
	c.subject, c.body = to.limit.apply(title, body)
	return to.send(ctx, c)
}

// Validate reports whether the target has an address that can be used. It connects to nothing.
func (t Target) Validate() error {
	if t.Unreadable != "" {
		return t.missingURL()
	}
	if t.UsesRelay() {
		return nil
	}
	_, err := resolve(t.URL.Reveal())
	return err
}

var errCrashed = errors.New("the client for this service crashed while processing the URL")

// survive turns a panic into an error. The panic's value is left out, since it may quote the URL.
func survive(err *error) {
	if recover() != nil {
		*err = fmt.Errorf("%w: %w", errInvalidURL, errCrashed)
	}
}
