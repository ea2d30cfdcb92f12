package cli

import (
	"io"
	"log/slog"
	"time"

	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// openLog starts the debug log of --log. It is for whoever looks for a mistake of pxrun; what happens to hosts is in
// the events. Everything in it passes the redactor.
func (a *app) openLog() (io.Closer, error) {
	if a.global.log == "" {
		a.logger = slog.New(slog.DiscardHandler)
		return io.NopCloser(nil), nil
	}
	f, err := readings.OpenLogFile(a.global.log)
	if err != nil {
		return nil, invalid("--log: %w", err)
	}
	a.logSecrets = &f.Found
	a.logger = slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, attr slog.Attr) slog.Attr {
			if attr.Value.Kind() == slog.KindString {
				attr.Value = slog.StringValue(f.Found.Redact(a.secrets.Redact(attr.Value.String())))
			}
			return attr
		},
	}))
	return f, nil
}

// logAnswers makes a connection log what the checks read.
func (a *app) logAnswers(host string, conn transport.Conn) transport.Conn {
	if a.logSecrets == nil {
		return conn
	}
	return transport.Trace(host, readings.Log(a.logger, &a.secrets, a.logSecrets))(conn)
}

// traceDial logs the steps of connecting, and the exchanges with connected hosts.
func (a *app) traceDial(host, step string, took time.Duration) {
	a.logger.Debug(step, "host", host, "took", took)
}
