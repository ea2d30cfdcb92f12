package notify_test

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

// mailServer follows RFC 5321. It does not know gone@, and puts off grey@ once.
type mailServer struct {
	implicitTLS bool
	auth        string // the mechanism that it offers and demands, after STARTTLS; "" for neither

	tls        *tls.Config
	greyed     bool
	to, mails  []string
	credential string
}

// deliver runs the server for the time of one delivery.
func (s *mailServer) deliver(t *testing.T, address, subject, body string) error {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	s.tls = &tls.Config{Certificates: certified.TLS.Certificates}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer listener.Close()
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			s.session(conn)
			conn.Close()
		}
	})
	network := certified.Client().Transport.(*http.Transport)
	network.DialContext = dialOnly(listener.Addr())
	return notify.Target{URL: secret.New(address)}.Deliver(t.Context(), notify.Through(network), notify.Message{Subject: subject, Body: body})
}

func (s *mailServer) session(conn net.Conn) {
	secure, inMail, to := s.implicitTLS, false, ""
	if secure {
		conn = tls.Server(conn, s.tls)
	}
	c := textproto.NewConn(conn)
	decoded := func(text string) string { plain, _ := base64.StdEncoding.DecodeString(text); return string(plain) }
	ask := func() string { c.PrintfLine("334 "); line, _ := c.ReadLine(); return decoded(line) }
	c.PrintfLine("220 ready")
	for line, err := c.ReadLine(); err == nil; line, err = c.ReadLine() {
		reply := "250 ok"
		switch verb := line[:4]; {
		case verb == "EHLO" && s.auth != "":
			reply = "250-hello\r\n250 " + map[bool]string{false: "STARTTLS", true: "AUTH " + s.auth}[secure]
		case verb == "STAR":
			c.PrintfLine("220 go on")
			c, secure = textproto.NewConn(tls.Server(conn, s.tls)), true
			continue
		case line == "AUTH LOGIN":
			s.credential, reply = "\x00"+ask()+"\x00"+ask(), "235 ok"
		case verb == "AUTH":
			s.credential, reply = decoded(strings.TrimPrefix(line, "AUTH "+s.auth+" ")), "235 ok"
		case verb == "MAIL" && inMail:
			reply = "503 nested MAIL command"
		case verb == "MAIL" || verb == "RSET":
			inMail = verb == "MAIL"
		case strings.HasPrefix(line, "RCPT TO:<gone@"):
			reply = "550 no such user"
		case strings.HasPrefix(line, "RCPT TO:<grey@") && !s.greyed:
			s.greyed, reply = true, "450 later"
		case verb == "RCPT":
			to = strings.Trim(line[len("RCPT TO:"):], "<>")
		case verb == "DATA":
			c.PrintfLine("354 go on")
			text, _ := c.ReadDotBytes()
			s.to, s.mails, inMail = append(s.to, to), append(s.mails, string(text)), false
		case verb == "QUIT":
			return // without a reply, as some servers do
		}
		c.PrintfLine("%s", reply)
	}
}

func TestAMailIsASCIIInShortLinesAndReadsAsItWasWritten(t *testing.T) {
	for subject, body := range map[string]string{
		"plain":                            "one\n.\n.two",
		"Läuft es?\r\nBcc: eve@a.test":     "Grüße\nSubject: other",
		"=?utf-8?q?x?=":                    strings.Repeat("long ", 500) + "end",
		strings.Repeat("word ", 300) + ".": "b",
		strings.Repeat("😀", 300):           "b",
	} {
		s := &mailServer{}
		require.NoError(t, s.deliver(t, "smtp://example.com/?from=px@a.test&fromname=Büro,%0AIT&to=ada+ops@a.test", subject, body))
		require.Equal(t, []string{"ada+ops@a.test"}, s.to)
		require.NotRegexp(t, `[^\n -~]|.{79}`, s.mails[0])
		m, err := mail.ReadMessage(strings.NewReader(s.mails[0]))
		require.NoError(t, err)
		require.Empty(t, m.Header.Get("Bcc"))
		require.NotEmpty(t, m.Header.Get("Message-ID"))
		from, err := mail.ParseAddress(m.Header.Get("From"))
		require.NoError(t, err)
		require.Equal(t, mail.Address{Name: "Büro, IT", Address: "px@a.test"}, *from)
		read, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
		require.NoError(t, err)
		require.Equal(t, strings.ReplaceAll(subject, "\r\n", " "), read)
		if m.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
			m.Body = quotedprintable.NewReader(m.Body)
		}
		text, _ := io.ReadAll(m.Body)
		require.Equal(t, body+"\n", string(text))
	}
}

func TestAMailInHTMLShowsItsTextLiterally(t *testing.T) {
	s := &mailServer{}
	require.NoError(t, s.deliver(t, "smtp://example.com/?from=root&to=root&usehtml=yes", "a", "<ü>"))
	m, err := mail.ReadMessage(strings.NewReader(s.mails[0]))
	require.NoError(t, err)
	require.Equal(t, "<root>", m.Header.Get("From"))
	_, parameters, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	require.NoError(t, err)
	parts := multipart.NewReader(m.Body, parameters["boundary"])
	for _, want := range []string{"<ü>", "<pre>&lt;ü&gt;</pre>"} {
		part, err := parts.NextPart()
		require.NoError(t, err)
		text, _ := io.ReadAll(part)
		require.Equal(t, want, string(text))
	}
}

func TestEachRecipientGetsAMailOnce(t *testing.T) {
	s := &mailServer{}
	err := s.deliver(t, "smtp://example.com/?from=px@a.test&to=gone@a.test,grey@a.test,%20ada@a.test,", "a", "b")
	require.EqualError(t, err, `to "gone@a.test": recipient: the mail server returned 550 "no such user"; the other recipients received the message`)
	require.Equal(t, []string{"ada@a.test", "grey@a.test"}, s.to)
}

func TestMailURLsAsPeopleWriteThem(t *testing.T) {
	for _, options := range []string{
		"to=a@a.test&to=b@a.test", "toAddresses=a@a.test&TO=b@a.test", "to=a@a.test;b@a.test&auth=Login",
	} {
		s := &mailServer{auth: "LOGIN"}
		require.NoError(t, s.deliver(t, "smtp://px:word@example.com/?from=px@a.test&"+options, "a", "b"), options)
		require.Equal(t, []string{"a@a.test", "b@a.test"}, s.to, options)
	}
}

func TestTheAdviceOnAMailServersCertificateWorks(t *testing.T) {
	s, address := &mailServer{auth: "PLAIN"}, "smtp://other.test/?from=px@a.test&to=a@a.test"
	require.ErrorContains(t, s.deliver(t, address, "a", "b"), "skiptlsverify=yes")
	require.NoError(t, s.deliver(t, address+"&skiptlsverify=yes", "a", "b"))
}

func TestAMailServerGetsThePasswordOnlyOverTLS(t *testing.T) {
	for _, c := range []struct {
		server      mailServer
		port, error string
	}{
		{server: mailServer{auth: "PLAIN"}},
		{server: mailServer{auth: "LOGIN"}},
		{server: mailServer{auth: "PLAIN", implicitTLS: true}, port: "465"},
		{error: "log in: refusing to send a password over an unencrypted connection: use a port with TLS"},
	} {
		err := c.server.deliver(t, "smtp://px%40a.test:p%2Fw@example.com:"+cmp.Or(c.port, "587")+"/?from=px@a.test&to=ada@a.test", "a", "b")
		if c.error != "" {
			require.ErrorContains(t, err, c.error)
			require.Empty(t, c.server.credential)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "\x00px@a.test\x00p/w", c.server.credential)
	}
}

func TestAuthLoginIsUsedAlthoughTheServerOffersPlain(t *testing.T) {
	s := &mailServer{auth: "PLAIN LOGIN"} // It reads no credential from AUTH PLAIN.
	require.NoError(t, s.deliver(t, "smtp://px:word@example.com/?from=px@a.test&to=a@a.test&auth=Login", "a", "b"))
	require.Equal(t, "\x00px\x00word", s.credential)
}
