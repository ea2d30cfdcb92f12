package notify

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"time"
)

// shoutrrr passes on the status of a response, but no header, and takes no client. Most of its services use the default
// client, which nothing else in pxrun does, so that one writes Retry-After into the status.
func init() { http.DefaultClient.Transport = retryAfterInStatus{} }

type retryAfterInStatus struct{}

func (retryAfterInStatus) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && response.StatusCode >= http.StatusBadRequest {
		if pause := parseRetryAfter(response.Header.Get("Retry-After"), time.Now()); pause > 0 {
			response.Status += fmt.Sprintf(" (retry after %s)", pause)
		}
	}
	return response, err
}

// parseRetryAfter reads both forms of the header: seconds, and a date.
func parseRetryAfter(value string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return at.Sub(now.Truncate(time.Second))
	}
	return 0
}

var retryAfterText = regexp.MustCompile(`\(retry after (\w+)\)`)

// retryAfter is the pause that the service has asked for with an error; 0 if it has not.
func retryAfter(err error) time.Duration {
	m := retryAfterText.FindStringSubmatch(err.Error())
	if m == nil {
		return 0
	}
	pause, _ := time.ParseDuration(m[1]) // 0 if the service has written these words itself
	return pause
}
