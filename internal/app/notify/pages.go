package notify

import (
	"net/url"
	"strings"
)

// Pages says where a server shows a site. With the zero value, messages have no link.
type Pages struct {
	URL  string `json:"url"`
	Site string `json:"site"`
	// Cluster is the subject of the messages that name no run or schedule. It may be "".
	Cluster string `json:"-"`
}

// LinkedBody returns the body of a message with the address of its page.
func (p Pages) LinkedBody(m Message) string {
	if p.URL == "" {
		return m.Body
	}
	path := "/"
	switch {
	case m.Run != "":
		path = "/runs/" + url.PathEscape(m.Run)
	case m.Schedule != "":
		path = "/schedules/" + url.PathEscape(p.Site) + "/" + url.PathEscape(m.Schedule)
	case p.Cluster != "":
		path = "/clusters/" + url.PathEscape(p.Site) + "/" + url.PathEscape(p.Cluster)
	}
	return strings.TrimRight(m.Body, "\n") + "\nPage: " + strings.TrimSuffix(p.URL, "/") + path
}
