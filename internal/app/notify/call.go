package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// call is one attempt to send one message.
type call struct {
	// subject and body are within the service's limit; whole is the body as it was given.
	subject, body, whole string
	network              *http.Transport // a copy of its own
	secrets              secrets
	progress             *progress
}

// text is the message for a service that has no title.
func (c *call) text() string { return c.subject + "\n" + c.body }

// tls is the configuration for the connections of this call.
func (c *call) tls() *tls.Config {
	if c.network.TLSClientConfig == nil {
		c.network.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return c.network.TLSClientConfig
}

// object is a JSON object. Members that are "" are left out of a request.
type object map[string]any

// request is what a service is asked over HTTP.
type request struct {
	method, url string            // POST if method is ""
	header      map[string]string // "" is left out
	body        any               // an object, or a string that is sent as it is
	// accepted recognizes the service's receipt in an answer with a status of 2xx.
	accepted func(answer) bool
	// redirects says which redirects are receipts; nil if none is.
	redirects *redirects
	// skipVerify names the URL's option that turns the check of the certificate off; "" if there is none.
	skipVerify string
}

// answer is the body of a response. fields is nil unless that is a JSON object.
type answer struct {
	text   string
	fields object
}

// isJSON accepts an object, unless it reports a failure: a gateway may do so with status 200.
func isJSON(a answer) bool {
	return a.fields != nil && a.get("error") == "" && a.fields["ok"] != false && a.fields["success"] != false
}

// isOK accepts the receipt of Slack's webhooks, and of those that imitate them.
func isOK(a answer) bool { return a.text == "" || strings.EqualFold(a.text, "ok") }

func has(key string, value any) func(answer) bool {
	return func(a answer) bool { return a.fields[key] == value }
}

func names(key string) func(answer) bool {
	return func(a answer) bool { return a.get(key) != "" }
}

func (a answer) get(key string) string {
	text, _ := a.fields[key].(string)
	return text
}

func (a answer) isPage() bool { return strings.HasPrefix(a.text, "<") }

const (
	maxAnswer    = 1 << 20
	maxRedirects = 10
)

func (r request) build(ctx context.Context) (*http.Request, error) {
	text, _ := r.body.(string)
	body, header := bytes.NewBufferString(text), http.Header{"User-Agent": {"pxrun"}}
	if fields, ok := r.body.(object); ok {
		fields = maps.Clone(fields)
		maps.DeleteFunc(fields, func(_ string, value any) bool { return value == "" })
		if err := json.NewEncoder(body).Encode(fields); err != nil {
			return nil, err
		}
		header.Set("Content-Type", "application/json; charset=utf-8")
	}
	for key, value := range r.header {
		if value != "" {
			header.Set(key, value)
		}
	}
	built, err := http.NewRequestWithContext(ctx, cmp.Or(r.method, http.MethodPost), r.url, body)
	if err != nil { // it quotes the URL
		return nil, fmt.Errorf("%w: cannot build an HTTP request from it", errInvalidURL)
	}
	built.Header = header
	return built, nil
}

func (c *call) post(ctx context.Context, r request) error {
	_, err := c.ask(ctx, r)
	return err
}

// ask makes one request, and never repeats it.
func (c *call) ask(ctx context.Context, r request) (answer, error) {
	built, err := r.build(ctx)
	if err != nil {
		return answer{}, err
	}
	response, err := c.roundTrip(r, built)
	if err != nil {
		return answer{}, c.unreached(r, built, err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxAnswer)) // what has arrived is judged
	a := answer{text: strings.TrimSpace(input.Unmarked(string(body)))}
	_ = json.Unmarshal([]byte(a.text), &a.fields) // not every answer is JSON
	if c.redirectedToResult(ctx, r, response) {
		return a, nil
	}
	return a, c.judge(r, response, a)
}

// roundTrip sends a request, and follows those redirects that are safe for r.
func (c *call) roundTrip(r request, built *http.Request) (*http.Response, error) {
	client := http.Client{Transport: c.network, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		// As a GET it would arrive without the message.
		if next.Method != built.Method || r.leadsToLogin(next.URL.String()) || len(via) > maxRedirects {
			return http.ErrUseLastResponse
		}
		next.Header.Del("Referer") // it holds the token
		return nil
	}}
	return client.Do(built)
}

func (c *call) unreached(r request, built *http.Request, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	way := ""
	if c.network.Proxy != nil {
		if proxy, _ := c.network.Proxy(built); proxy != nil { // an invalid proxy is in err
			way = " through the proxy " + proxy.Host
		}
	}
	advice := certificateAdvice(err, r.skipVerify)
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain || errors.Is(err, http.ErrSchemeMismatch) {
		advice = "; check the port. If the server has no TLS, add disabletls=yes to the URL. For a webhook without TLS, use generic+http"
	}
	return fmt.Errorf("no response from the service%s: %s%s", way, c.secrets.mask(err.Error()), advice)
}

// certificateAdvice is the next step if err is about a certificate. option turns the check off; "" if there is none.
func certificateAdvice(err error, option string) string {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
		return ""
	}
	advice := "; use a host name that matches the certificate, and set SSL_CERT_FILE if you use a private CA"
	if option != "" {
		advice += ". Alternatively, accept any certificate with " + option + "=yes"
	}
	return advice
}

// judge returns nil if a response says that the message was accepted.
func (c *call) judge(r request, response *http.Response, a answer) error {
	code := response.StatusCode
	if code/100 == 2 && r.accepted(a) {
		return nil
	}
	text := strings.TrimSpace(fmt.Sprintf("the service returned %d %s", code, http.StatusText(code)))
	switch {
	case code/100 == 3:
		text += ", a redirect that would lose the message: check the scheme, host and path, and make sure that no login page intercepts the request"
		text += c.redirectAdvice(r, response)
	case a.isPage():
		text += " with a web page: check the host and path"
	case a.text != "":
		text += ": " + c.secrets.quote(a.text)
	}
	if code/100 == 2 {
		text = "delivery not confirmed: " + text
	}
	if pause := pauseOf(response.Header.Get("Retry-After"), a, time.Now()); pause > 0 {
		return fmt.Errorf("%s (retry after %s)", text, humanize.Span(pause))
	}
	if code >= http.StatusInternalServerError || code == http.StatusTooManyRequests || code == http.StatusRequestTimeout {
		return errors.New(text)
	}
	return refusal{errors.New(text)}
}

// pauseOf reads both forms of Retry-After, seconds and a date, and what Telegram, Discord and Matrix put into the body.
func pauseOf(header string, a answer, now time.Time) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return at.Sub(now.Truncate(time.Second))
	}
	seconds, err := strconv.ParseFloat(header, 64)
	if err != nil {
		parameters, _ := a.fields["parameters"].(map[string]any)
		telegram, _ := parameters["retry_after"].(float64)
		discord, _ := a.fields["retry_after"].(float64)
		matrix, _ := a.fields["retry_after_ms"].(float64)
		seconds = max(telegram, discord, matrix/1000)
	}
	if seconds > 0 {
		return time.Duration(math.Ceil(min(seconds, math.MaxInt32))) * time.Second
	}
	return 0
}

var retryAfterText = lazy.Compile(`\(retry after (\w+)\)`)

// retryAfter is the longest pause that an error asks for; 0 if none. It is read from the text, so any Sender can ask.
func retryAfter(err error) (longest time.Duration) {
	for _, m := range retryAfterText.FindAllStringSubmatch(err.Error(), -1) {
		pause, _ := time.ParseDuration(m[1]) // 0 if the service has written these words itself
		longest = max(longest, pause)
	}
	return longest
}
