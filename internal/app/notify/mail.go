package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	mailurl "github.com/nicholas-fedor/shoutrrr/pkg/services/email/smtp"
)

// mailer is what an smtp URL says.
type mailer struct {
	*mailurl.Config
	from mail.Address
	to   []string
}

func openMail(u *url.URL) (sendFunc, error) {
	var s mailurl.Service
	// shoutrrr refuses a local mailbox such as root, so it gets stand-ins for the addresses.
	query, addresses := u.Query(), map[string]string{}
	for key, values := range query {
		if name := strings.ToLower(key); slices.Contains([]string{"from", "fromaddress", "to", "toaddresses"}, name) {
			addresses[name[:2]] = values[0]
			query.Set(key, "a@b")
		}
	}
	withStandIns := *u
	withStandIns.RawQuery = query.Encode()
	if err := initialize(&s, &withStandIns); err != nil {
		return nil, err
	}
	m := mailer{Config: s.Config}
	m.FromAddress, m.ToAddresses = addresses["fr"], strings.Split(addresses["to"], ",")
	if m.Host == "" {
		return nil, errNoHost
	}
	var ok bool
	if m.from, ok = mailbox(m.FromAddress); !ok {
		return nil, errors.New(`the option "from" is not a valid email address`)
	}
	m.from.Name = oneLine(cmp.Or(m.FromName, m.from.Name))
	for _, entry := range entries(m.ToAddresses) {
		to, ok := mailbox(entry)
		if !ok {
			return nil, errors.New(`the option "to" has an entry that is not a valid email address`)
		}
		m.to = append(m.to, to.Address)
	}
	if len(m.to) == 0 {
		return nil, errors.New(`the option "to" is empty`)
	}
	return m.send, nil
}

// mailbox reads "Name <address>" or an address, which may be a local one such as root. A space in it was a + in the URL.
func mailbox(text string) (mail.Address, bool) {
	if named, err := mail.ParseAddress(text); err == nil {
		return *named, true
	}
	address := strings.ReplaceAll(strings.TrimSpace(text), " ", "+")
	valid := address != "" && address == oneLine(address) && !strings.ContainsAny(address, "<>") && strings.Count(address, "@") < 2
	return mail.Address{Address: address}, valid
}

func (m mailer) send(ctx context.Context, c *call) error {
	dialing, cancel := context.WithTimeout(ctx, cmp.Or(m.Timeout, sendWithin))
	defer cancel()
	conn, err := c.network.DialContext(dialing, "tcp", net.JoinHostPort(m.Host, strconv.Itoa(int(m.Port))))
	if err != nil {
		return fmt.Errorf("no response from the mail server: %w", err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	explained := func(step string, err error) error {
		if reply, ok := errors.AsType[*textproto.Error](err); ok {
			err = fmt.Errorf("%s: the mail server returned %d %s", step, reply.Code, c.secrets.quote(reply.Msg))
			if reply.Code >= 500 {
				return refusal{err}
			}
			return err
		} else if ctx.Err() != nil {
			return fmt.Errorf("%s: no response from the mail server: %w", step, context.Cause(ctx))
		}
		return fmt.Errorf("%s: %s%s", step, c.secrets.mask(err.Error()), certificateAdvice(err, "skiptlsverify"))
	}
	client, step, err := m.begin(conn, c.tls().Clone())
	if err != nil {
		return explained(step, err)
	}
	err = c.each(m.to, func(to string) error {
		if step, err := m.submit(client, to, m.compose(c, to, time.Now())); err != nil {
			_ = client.Reset() // if it fails, so does the next recipient
			return explained(step, err)
		}
		return nil
	})
	_ = client.Quit() // what was accepted stays so
	return err
}

// begin greets the server, encrypts the connection and logs in. It names the step that failed.
func (m mailer) begin(conn net.Conn, config *tls.Config) (client *smtp.Client, step string, err error) {
	config.ServerName, config.InsecureSkipVerify, config.NextProtos = cmp.Or(config.ServerName, m.Host), m.SkipTLSVerify, nil
	implicit := m.Encryption == mailurl.EncImplicitTLS || m.Encryption == mailurl.EncAuto && m.Port == mailurl.ImplicitTLSPort
	if implicit {
		conn = tls.Client(conn, config)
	}
	if client, err = smtp.NewClient(conn, m.Host); err != nil {
		return nil, "greeting (check the port and the option \"encryption\")", err
	}
	name := m.ClientHost
	if name == "auto" {
		name, _ = os.Hostname() // localhost will do
	}
	if err = client.Hello(cmp.Or(name, "localhost")); err != nil {
		return nil, "EHLO", err
	}
	if offered, _ := client.Extension("STARTTLS"); !implicit && offered && (m.UseStartTLS || m.RequireStartTLS) {
		err = client.StartTLS(config)
	} else if !implicit && m.RequireStartTLS {
		err = errors.New("not supported by the mail server")
	}
	if err != nil {
		return nil, "STARTTLS", err
	}
	if _, offered := client.Extension("AUTH"); m.Auth != mailurl.AuthNone {
		err = client.Auth(m.auth(strings.Fields(strings.ToUpper(offered))))
	}
	if err != nil && err.Error() == "unencrypted connection" { // net/smtp has no value for it
		err = errors.New("refusing to send a password over an unencrypted connection: use a port with TLS or STARTTLS " +
			"(465, 587). If the server is a relay that needs no login, omit the user and password")
	}
	return client, "log in", err
}

func (m mailer) auth(offered []string) smtp.Auth {
	plain := smtp.PlainAuth("", m.Username, m.Password, m.Host)
	switch {
	case m.Auth == mailurl.AuthCRAMMD5:
		return smtp.CRAMMD5Auth(m.Username, m.Password)
	case m.Auth == mailurl.AuthOAuth2:
		// After a refusal, the server sends its reason and wants an empty line.
		return &otherAuth{plain, "XOAUTH2", []byte("user=" + m.Username + "\x01auth=Bearer " + m.Password + "\x01\x01"), []string{""}}
	case slices.Contains(offered, "LOGIN") && (m.Auth == mailurl.AuthLogin || !slices.Contains(offered, "PLAIN")):
		return &otherAuth{plain, "LOGIN", nil, []string{m.Username, m.Password}}
	}
	return plain
}

// otherAuth is a mechanism that net/smtp lacks: XOAUTH2, or LOGIN, which Exchange offers instead of PLAIN.
type otherAuth struct {
	plain   smtp.Auth
	name    string
	first   []byte
	answers []string
}

func (a *otherAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	_, _, err := a.plain.Start(server) // it refuses a connection that is not encrypted
	return a.name, a.first, err
}

func (a *otherAuth) Next(_ []byte, more bool) (answer []byte, err error) {
	if more && len(a.answers) == 0 {
		return nil, errors.New("the mail server requires more than a user name and password")
	} else if more {
		answer, a.answers = []byte(a.answers[0]), a.answers[1:]
	}
	return answer, nil
}

func (m mailer) submit(client *smtp.Client, to, message string) (step string, err error) {
	if err := client.Mail(m.from.Address); err != nil {
		return "sender", err
	}
	if err := client.Rcpt(to); err != nil {
		return "recipient", err
	}
	data, err := client.Data()
	if err == nil {
		_, err = io.WriteString(data, message)
	}
	if err == nil {
		err = data.Close()
	}
	return "message", err
}
