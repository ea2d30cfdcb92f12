package web

import (
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"io"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/report"
)

var (
	//go:embed static/pages.css
	styleSheet string
	//go:embed static/live.js
	script string
	//go:embed static/icon.svg
	icon string
)

type asset struct{ contentType, content, version string }

type assets map[string]asset

func newAssets() assets {
	of := func(contentType, content string) asset {
		sum := sha256.Sum256([]byte(content))
		return asset{contentType + "; charset=utf-8", content, hex.EncodeToString(sum[:6])}
	}
	return assets{
		"pages.css": of("text/css", report.PageCSS+styleSheet),
		"live.js":   of("text/javascript", script),
		"icon.svg":  of("image/svg+xml", icon),
	}
}

// url changes with the file's content, so browsers can keep the file for good.
func (a assets) url(name string) string { return "/static/" + name + "?v=" + a[name].version }

func (p *Pages) serveAsset(w http.ResponseWriter, r *http.Request) {
	a, ok := p.assets[r.PathValue("file")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if r.URL.Query().Get("v") == a.version {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", a.contentType)
	_, _ = io.WriteString(w, a.content)
}
