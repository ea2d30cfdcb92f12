package notify

import (
	"context"
	"net/http"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// Through is Send with the dialer, proxy and certificates of a test.
func Through(network *http.Transport) Sender {
	return func(ctx context.Context, url secret.String, title, body string) error {
		return sendThrough(ctx, network, url, title, body)
	}
}

// Forms are the URLs that errors advise.
func Forms() (forms []string) {
	for _, s := range services {
		if s.form != "" {
			forms = append(forms, s.form)
		}
	}
	return forms
}
