package notify

import (
	"context"
	"errors"
	"net/url"

	"github.com/nicholas-fedor/shoutrrr/pkg/types"
)

type sendFunc func(context.Context, *call) error

// service is what pxrun knows of a scheme.
type service struct {
	// open reads a URL, and connects to nothing.
	open  func(*url.URL) (sendFunc, error)
	limit limit
	// form is the URL as the manual shows it. marks are parts of the address that the service itself shows.
	form  string
	marks []string
	// recipients are the names of the option that lists them.
	recipients []string
}

// services has every scheme. shoutrrr reads the URLs; those with a form are sent by this package.
//
//nolint:gosec // the forms have placeholders, not credentials
var services = map[string]service{
	"smtp": {
		open: openMail, recipients: []string{"to", "toaddresses"},
		form: "smtp://USER:PASSWORD@HOST:587/?from=SENDER&to=RECIPIENT,RECIPIENT",
	},
	"generic": {open: openWebhook, form: "generic+https://HOST/PATH?template=json"},
	"ntfy": {
		open: openNtfy, limit: limit{utf8Bytes, 250, 4095, false}, // from 4096 bytes on it becomes an attachment
		form: "ntfy://HOST/TOPIC", marks: []string{"ntfy"},
	},
	"gotify": {
		open: openGotify, limit: limit{utf8Bytes, 1000, 65535, false},
		form: "gotify://HOST/TOKEN", marks: []string{"gotify", "/message?token="},
	},
	"pushover": {
		open: openPushover, limit: limit{characters, 250, 1024, false}, recipients: []string{"devices"},
		form: "pushover://:TOKEN@USERKEY", marks: []string{"pushover.net"},
	},
	"pagerduty": {
		open: openPagerDuty, limit: limit{escapedBytes, 1024, 400_000, false},
		form: "pagerduty://events.pagerduty.com/KEY", marks: []string{"pagerduty.com"},
	},
	"telegram": {
		open: openTelegram, limit: limit{utf16Units, 250, 4096, true}, recipients: []string{"chats", "channels"},
		form: "telegram://BOTID:TOKEN@telegram?chats=CHAT,CHAT", marks: []string{"telegram.org", "//t.me/"},
	},
	"slack": {
		open: openSlack, limit: limit{escapedBytes, 1000, 4000, false},
		form: "slack://hook:TEAM-BOT-TOKEN@webhook", marks: []string{"slack.com"},
	},
	"discord": {
		open: openDiscord, limit: limit{utf16Units, 256, 4096, false},
		form: "discord://TOKEN@ID", marks: []string{"discord.com", "discordapp.com"},
	},
	"teams": {
		open: openTeams, limit: limit{escapedBytes, 500, 12_000, false}, // 28 KB in all, also in UTF-16
		form: "teams+https://HOST/PATH?QUERY", marks: []string{"/workflows/", "webhook.office.com"},
	},
	"matrix": {
		open: openMatrix, limit: limit{escapedBytes, 1000, 60_000, true}, // 65,536 bytes with what the server adds
		form: "matrix://:TOKEN@HOST?rooms=ROOM,ROOM", marks: []string{"matrix"}, recipients: []string{"rooms", "room"},
	},
	"mattermost": {
		open: openMattermost, limit: limit{characters, 1000, 16_383, true},
		form: "mattermost://HOST/TOKEN", marks: []string{"mattermost"},
	},

	"bark":       other(250, 3000, false),
	"googlechat": other(250, 4096, true),
	"hangouts":   other(250, 4096, true),
	"ifttt":      other(250, 60_000, true),
	"join":       other(250, 3000, false),
	"lark":       other(250, 4096, false),
	"logger":     other(250, 60_000, true),
	"notifiarr":  other(250, 4096, false),
	"opsgenie":   other(130, 15_000, false),
	"pushbullet": other(250, 60_000, false),
	"rocketchat": other(250, 5000, true),
	"signal":     other(250, 60_000, true),
	"wecom":      other(250, 2048, true),
	"zulip":      other(250, 10_000, true),
}

// other is a service that shoutrrr sends to. Its limits are in bytes.
func other(subject, body int, inline bool) service {
	return service{limit: limit{utf8Bytes, subject, body, inline}, open: func(u *url.URL) (sendFunc, error) {
		s, err := library(u)
		return func(ctx context.Context, c *call) error {
			text, params := c.body, types.Params{types.TitleKey: c.subject}
			if inline { // some refuse a title, and the others drop it
				text, params = c.text(), types.Params{}
			}
			sender, remote := s.(types.ContextSender)
			if !remote { // only the logger
				return s.Send(text, &params)
			}
			switch failed := sender.SendContext(ctx, text, &params); {
			case failed == nil:
				return nil
			case ctx.Err() != nil:
				return context.Cause(ctx)
			default:
				return errors.New(c.secrets.quote(failed.Error()))
			}
		}, err
	}}
}

var errNoHost = errors.New("the host is missing")

// origin is the start of the address of a service that people host themselves.
func origin(host string, plain bool) string {
	if plain {
		return "http://" + host
	}
	return "https://" + host
}
