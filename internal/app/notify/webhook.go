package notify

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/specialized/generic"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
)

func openWebhook(u *url.URL) (sendFunc, error) {
	u, receipts := cutRedirects(u)
	var s generic.Service
	at, err := u, error(nil)
	if u.Scheme != generic.Scheme {
		at, err = s.GetServiceURLFromCustom(u)
	}
	if err == nil {
		err = s.Initialize(at, nil)
	}
	if err != nil {
		return nil, rootCause(err, u)
	}
	o := s.Config
	contentType := cmp.Or(o.ContentType, "application/json")
	header := map[string]string{"Content-Type": contentType, "Accept": contentType}
	switch {
	case u.Host == "":
		return nil, errNoHost
	case o.Template == "":
		header = map[string]string{"Content-Type": "text/plain", "Accept": "text/plain"}
	case o.Template != "json" && o.Template != generic.JSONTemplate:
		return nil, errors.New(`the option "template" must be json or omitted`)
	}
	for key, values := range u.Query() {
		if name, ok := strings.CutPrefix(key, "@"); ok && name != "" {
			// Both spellings: @contentType means Content-Type, and @X-API-Key means itself.
			header[http.CanonicalHeaderKey(name)], header[http.CanonicalHeaderKey(dashed(name))] = values[0], values[0]
		}
	}
	return func(ctx context.Context, c *call) error {
		params := types.Params{o.TitleKey: c.subject}
		if params[o.MessageKey] = c.body; o.Template == "" || o.TitleKey == o.MessageKey {
			params[o.MessageKey] = c.text()
		}
		payload, err := s.GetPayload(o, params)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(payload)
		if err != nil {
			return err
		}
		return c.post(ctx, request{
			method: o.RequestMethod, url: o.WebhookURL().String(), header: header, body: string(body),
			accepted: func(answer) bool { return true }, redirects: receipts,
		})
	}, nil
}

// cutRedirects takes pxrun's own option out of a URL: the webhook would get it.
func cutRedirects(u *url.URL) (*url.URL, *redirects) {
	rest, query := *u, u.Query()
	r := &redirects{accepted: query[acceptRedirect]}
	if query.Del(acceptRedirect); len(r.accepted) > 0 {
		rest.RawQuery = query.Encode()
	}
	return &rest, r
}

// dashed puts a dash before each capital that begins no word yet.
func dashed(name string) string {
	var out strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && name[i-1] != '-' {
			out.WriteByte('-')
		}
		out.WriteRune(r)
	}
	return out.String()
}
