// Package notify tells people about runs: over the services that shoutrrr knows, at the moments that a site asks for. It is a sink of
// events; what it sends was redacted before.
package notify

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"time"

	"github.com/nicholas-fedor/shoutrrr"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
	"github.com/pxrun/pxrun/internal/secret"
	"github.com/sourcegraph/conc"
)

// Target is where to tell, and of what.
type Target struct {
	Name string
	URL  secret.String
	On   []string
}

// Sender sends one message. Send is shoutrrr's.
type Sender func(ctx context.Context, url secret.String, title, body string) error

// sendWithin bounds one message.
const sendWithin = 15 * time.Second

// Send sends a message with shoutrrr. The URL is not in the error: it mostly holds a token.
func Send(ctx context.Context, url secret.String, title, body string) error {
	router, err := shoutrrr.CreateSender(url.Reveal())
	if err != nil {
		return errInvalidURL
	}
	router.Timeout = sendWithin
	if at := url.Reveal(); strings.HasPrefix(at, "generic") && !strings.Contains(strings.ToLower(at), "template=") {
		body = title + "\n" + body // a webhook without a template gets the text alone
	}
	done := make(chan error, 1)
	var sending conc.WaitGroup
	sending.Go(func() { done <- errors.Join(router.Send(body, &types.Params{"title": title})...) })
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	sending.Wait() // it ends by the router's own limit
	if err == nil {
		return nil
	}
	return errors.New(address.ReplaceAllString(strings.ReplaceAll(err.Error(), url.Reveal(), "(url)"), "(url)"))
}

// address is the address that a service makes of its URL: it holds the same token, in its path or behind it.
var address = regexp.MustCompile(`https?://[^\s"]+`)
