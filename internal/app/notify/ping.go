package notify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/pxrun/pxrun/internal/base/loopback"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// The signals of a ping.
const (
	PingStart   = "start"
	PingSuccess = "success"
	PingFailure = "failure"
)

var errPingURL = errors.New("the address is not an http:// or https:// URL")

// maxPingText keeps the text of a ping fit for a URL.
const maxPingText = 250

// ValidatePing reports whether a monitor's URL can be used. It sends nothing.
func ValidatePing(address secret.String) error {
	if address.Empty() {
		return errNoURL
	}
	_, err := pingURL(address)
	return err
}

// PingsThisMachine reports whether a monitor's URL is on loopback.
func PingsThisMachine(address secret.String) bool {
	u, err := pingURL(address)
	return err == nil && loopback.Is(u.Hostname())
}

func pingURL(address secret.String) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSpace(address.Reveal()))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errPingURL // the cause quotes the address
	}
	return u, nil
}

// Ping is a Sender for monitors; the title is the signal. A URL with /api/push/ is one of Uptime Kuma, which has no
// signal for a start. Any other is pinged as Healthchecks defines it. The URL is not in the error.
func Ping(ctx context.Context, address secret.String, signal, text string) error {
	u, err := pingURL(address)
	if err != nil {
		return err
	}
	method, body := http.MethodPost, text
	switch {
	case strings.Contains(u.Path, "/api/push/"):
		if signal == PingStart {
			return nil
		}
		query := u.Query() // the URL that Uptime Kuma shows has both parameters already
		query.Set("status", map[string]string{PingSuccess: "up", PingFailure: "down"}[signal])
		query.Set("msg", fmt.Sprintf("%.*s", maxPingText, text))
		method, body, u.RawQuery = http.MethodGet, "", query.Encode()
	case signal == PingStart:
		u = u.JoinPath("start")
	case signal == PingFailure:
		u = u.JoinPath("fail")
	}
	request, err := http.NewRequestWithContext(ctx, method, u.String(), strings.NewReader(body))
	if err != nil {
		return errPingURL
	}
	request.Close = true // the next one comes hours later
	response, err := http.DefaultClient.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(response.Body, 64)) // the status decides if there is no more
	switch {
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("the monitor returned %s", response.Status)
	case strings.HasPrefix(string(answer), "OK ("): // Healthchecks has ignored it: "OK (not found)"
		return fmt.Errorf("the monitor returned %q", answer)
	}
	return nil
}
