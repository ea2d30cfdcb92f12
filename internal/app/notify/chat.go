package notify

import (
	"context"
	"encoding/json"
	"errors"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/discord"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/mattermost"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/slack"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/telegram"
)

// telegramEscape makes a text literal in each parse mode.
var telegramEscape = map[string]func(string) string{
	"HTML": html.EscapeString, "Markdown": backslashed("[_*`\\[]"), "MarkdownV2": backslashed(`[[:punct:]]`),
}

func backslashed(class string) func(string) string {
	return func(text string) string { return regexp.MustCompile(class).ReplaceAllString(text, `\$0`) }
}

func openTelegram(u *url.URL) (sendFunc, error) {
	var s telegram.Service
	if id, ok := strings.CutPrefix(u.User.Username(), "bot"); ok { // as in the address of the API
		token, _ := u.User.Password()
		u.User = url.UserPassword(id, token)
	}
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o, chats := s.Config, entries(s.Config.Chats)
	if len(chats) == 0 {
		return nil, errors.New(`the option "chats" is empty`)
	}
	return func(ctx context.Context, c *call) error {
		return c.each(chats, func(to string) error {
			chat, topic, _ := strings.Cut(to, ":")
			body := object{"chat_id": chat, "disable_web_page_preview": !o.Preview, "disable_notification": !o.Notification}
			if id, err := strconv.Atoi(topic); err == nil {
				body["message_thread_id"] = id
			}
			r := request{url: "https://api.telegram.org/bot" + o.Token + "/sendMessage", body: body, accepted: has("ok", true)}
			// A parse mode is for a script's own markup. It would take characters out of a command.
			mode := o.ParseMode.String()
			if escape := telegramEscape[mode]; escape != nil && !slices.ContainsFunc(strings.Split(c.body, "\n"), essential.MatchString) {
				body["parse_mode"], body["text"] = mode, escape(c.subject)+"\n"+c.body
				if a, err := c.ask(ctx, r); !strings.Contains(a.get("description"), "can't parse entities") {
					return err
				}
				delete(body, "parse_mode")
			}
			body["text"] = c.text()
			body["entities"] = []object{{"type": "bold", "offset": 0, "length": utf16Units.size(c.subject)}}
			return c.post(ctx, r)
		})
	}, nil
}

// slackEscape keeps a text from becoming a link or a mention.
var slackEscape = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace

func openSlack(u *url.URL) (sendFunc, error) {
	var s slack.Service
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	r := request{url: o.Token.WebhookURL(), accepted: isOK}
	if o.Token.IsAPIToken() {
		if o.Channel == "" {
			return nil, errors.New("a bot needs a channel after the @ in the URL. Write the channel name without #")
		}
		r = request{
			url: "https://slack.com/api/chat.postMessage", accepted: has("ok", true),
			header: map[string]string{"Authorization": o.Token.Authorization()},
		}
	}
	return func(ctx context.Context, c *call) error {
		attachment := object{"text": slackEscape(c.body)}
		if o.Color != "" {
			attachment["color"] = o.Color
		}
		body := object{
			"text": slackEscape(c.subject), "attachments": []object{attachment},
			"username": o.BotName, "thread_ts": o.ThreadTS, iconKey(o.Icon): o.Icon,
		}
		if o.Channel != "webhook" {
			body["channel"] = o.Channel
		}
		r.body = body
		return c.post(ctx, r)
	}, nil
}

func iconKey(icon string) string {
	if webAddress.MatchString(icon) {
		return "icon_url"
	}
	return "icon_emoji"
}

func openMattermost(u *url.URL) (sendFunc, error) {
	var s mattermost.Service
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	switch {
	case o.Host == "":
		return nil, errNoHost
	case o.Token == "hooks":
		return nil, errors.New("the path must start with the token, without /hooks")
	}
	return func(ctx context.Context, c *call) error {
		return c.post(ctx, request{
			url:      origin(o.Host, o.DisableTLS) + "/hooks/" + url.PathEscape(o.Token),
			body:     object{"text": c.text(), "username": o.UserName, "channel": o.Channel, iconKey(o.Icon): o.Icon},
			accepted: func(a answer) bool { return isOK(a) || isJSON(a) },
		})
	}, nil
}

func openDiscord(u *url.URL) (sendFunc, error) {
	var s discord.Service
	u.Path = strings.TrimSuffix(u.Path, "/")
	if _, err := strconv.ParseUint(u.Host, 10, 64); err != nil {
		return nil, errors.New("the numeric webhook ID must follow the @")
	}
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	query := url.Values{"wait": {"true"}} // without it Discord confirms a message that it may yet drop
	if o.ThreadID != "" {
		query.Set("thread_id", o.ThreadID)
	}
	address := discord.HooksBaseURL + "/" + o.WebhookID + "/" + url.PathEscape(o.Token) + "?" + query.Encode()
	return func(ctx context.Context, c *call) error {
		r := request{url: address, accepted: func(a answer) bool { return isJSON(a) || a.text == "" }, body: object{
			"embeds":   []object{{"title": c.subject, "description": c.body, "color": o.Color}},
			"username": o.Username, "avatar_url": o.Avatar, "allowed_mentions": object{"parse": []string{}},
		}}
		if o.JSON && json.Valid([]byte(c.whole)) { // a script has written the payload
			r.body, r.header = c.whole, map[string]string{"Content-Type": "application/json"}
		}
		return c.post(ctx, r)
	}, nil
}

// unwrapTeams turns teams://?host=ADDRESS, which newer versions of shoutrrr take, into teams+ADDRESS. The parts of the
// address are then masked like those of any URL. Other URLs stay as they are.
func unwrapTeams(u *url.URL) *url.URL {
	var address string
	var rest []string // of the query of an address that was pasted without encoding
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		switch key, value, _ := strings.Cut(pair, "="); strings.ToLower(key) {
		case "host":
			address = value
		case "title", "color", "": // a card has the subject as its title
		default:
			rest = append(rest, pair)
		}
	}
	if strings.Contains(address, "?") && !strings.Contains(address, "%26") {
		address = strings.Join(append([]string{address}, rest...), "&")
	} else if decoded, err := url.QueryUnescape(address); err == nil {
		address = decoded
	}
	inner, err := url.Parse("teams+" + strings.TrimSpace(address))
	if err != nil || (inner.Scheme != "teams+https" && inner.Scheme != "teams+http") {
		return u
	}
	return inner
}

// teamsAddress is the address of a workflow, or of an older connector.
func teamsAddress(u *url.URL) (*url.URL, error) {
	if scheme, ok := strings.CutPrefix(u.Scheme, "teams+"); ok {
		address := *u
		address.Scheme = scheme
		return &address, nil
	}
	parts, host := strings.Split(strings.Trim(u.Path, "/"), "/"), u.Query().Get("host") // teams://GROUP@TENANT/ID/OWNER/EXTRA?host=HOST
	if u.User == nil || len(parts) != 3 || !strings.HasSuffix(host, ".webhook.office.com") {
		return nil, errors.New("the host or path is missing or invalid")
	}
	return url.Parse("https://" + host + "/webhookb2/" + u.User.Username() + "@" + u.Host + "/IncomingWebhook/" + strings.Join(parts, "/"))
}

func openTeams(u *url.URL) (sendFunc, error) {
	address, err := teamsAddress(u)
	if _, quotes := errors.AsType[*url.Error](err); quotes || err == nil && address.Host == "" {
		return nil, errors.New("the host or path is missing or invalid")
	} else if err != nil {
		return nil, err
	}
	connector := strings.HasPrefix(address.Path, "/webhookb2/")
	if connector {
		address.RawQuery = ""
	} else if strings.Contains(address.Path, "/workflows/") && !address.Query().Has("sig") {
		return nil, errors.New(`the workflow's "sig" is missing from the URL: copy the whole address, and quote it in a shell`)
	}
	return func(ctx context.Context, c *call) error {
		text := strings.ReplaceAll(c.body, "\n", "\n\n") // a single line break is shown as a space
		body := object{"type": "message", "summary": c.subject, "attachments": []object{{
			"contentType": "application/vnd.microsoft.card.adaptive",
			"content": object{"type": "AdaptiveCard", "version": "1.2", "body": []object{
				{"type": "TextBlock", "text": c.subject, "weight": "Bolder", "wrap": true},
				{"type": "TextBlock", "text": text, "wrap": true},
			}},
		}}}
		if connector {
			body = object{
				"@type": "MessageCard", "@context": "http://schema.org/extensions",
				"summary": c.subject, "title": c.subject, "text": text, "themeColor": u.Query().Get("color"),
			}
		}
		// A connector reports its failures with status 200, in words.
		accepted := func(a answer) bool { return a.text == "" || a.text == "1" || !connector && isJSON(a) }
		return c.post(ctx, request{url: address.String(), body: body, accepted: accepted})
	}, nil
}
