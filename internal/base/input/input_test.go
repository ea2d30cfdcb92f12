package input

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// check compares results as printed. An expectation that starts with ! is part of the error.
func check[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := parse(text)
		if part, fails := strings.CutPrefix(want, "!"); fails {
			assert.ErrorContains(t, err, part, "%q", text)
		} else if assert.NoError(t, err, "%q", text) {
			assert.Equal(t, want, fmt.Sprint(got), "%q", text)
		}
	}
}

func onString(decode func([]byte) ([]byte, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		got, err := decode([]byte(text))
		return string(got), err
	}
}

func asJSON(decode func([]byte) (any, error)) func(string) (string, error) {
	return onString(func(raw []byte) ([]byte, error) {
		v, err := decode(raw)
		if err != nil {
			return nil, err
		}
		return json.Marshal(v)
	})
}

func TestEncodingsAndLineEnds(t *testing.T) {
	for _, decode := range []func([]byte) ([]byte, error){Text, Content, Foreign} {
		check(t, onString(decode), map[string]string{
			"": "", "\ufeffZürich": "Zürich", "\ufeff\ufeffa": "a", "\xff\xfe": "", "\xff\xfe\xfc\x00": "ü", "\xfe\xff\x00a": "a",
			"\xff\xfe\x3d\xd8\x00\xde": "\U0001f600", "\xff\xfe\xfd\xff": "\ufffd",
			"\xff\xfea\x00b": "!not valid UTF-16", "\xff\xfe\x3d\xd8a\x00": "!not valid UTF-16", "\xfe\xff\xde\x00": "!not valid UTF-16",
			"\xff\xfe\r\na": "!not valid UTF-16", "p\x00v\x00e\x00": "!without a byte order mark", "\x00p": "!without a byte order mark",
			"\xff\xfe\x00\x00a\x00\x00\x00": "!UTF-32", "\x00\x00\xfe\xff": "!UTF-32", "a\x00\x00\x00": "!UTF-32",
		})
	}
	check(t, onString(Text), map[string]string{"a\r\nb\rc\r\r\n": "a\nb\nc\n", "a\rZ\xfcrich": "!line 2 is not valid UTF-8"})
	check(t, onString(Text), map[string]string{"\xff\xfea\x00\r\x00\n\x00\r\x01": "a\nč", "\ufeffa\n\xc3": "!line 2"})
	check(t, onString(Decode), map[string]string{"\x1f\x8b\x08\x00\r\n": "\x1f\x8b\x08\x00\r\n"}) // a compressed snippet
	check(t, onString(Content), map[string]string{"a\r\nb\r": "a\r\nb\r", "Z\xfcrich": "!line 1"})
	check(t, onString(Template), map[string]string{"a\r\n${b}\r": "a\r\n${b}\r", "a\r${b}": "!carriage return", "a\rb\n%{ if c }": "!carriage return"})
	check(t, onString(Foreign), map[string]string{"# \xfc\r\ntr -d '\r'\r\n": "# \xfc\ntr -d '\r'\n", "a\rb\r": "a\nb\n", "exit\n\x00\r\n": "exit\n\x00\r\n"})
}

func TestReadFileStopsAtTheLimit(t *testing.T) {
	_, err := ReadFile("/dev/zero", 2048)
	assert.EqualError(t, err, "/dev/zero is larger than 2 KiB")
}

func TestReadFileRefusesALargeFileWithoutReadingIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, MaxFile+1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := ReadFile(path, MaxFile)
	runtime.ReadMemStats(&after)
	require.ErrorAs(t, err, new(*SizeError))
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(MaxFile/8))
}

func TestValues(t *testing.T) {
	assert.Equal(t, []string{"a", "b c", "d"}, List(" a,\u00a0b c ,,\r\nd\r\n"))
	check(t, Duration, map[string]string{
		"90s": "1m30s", " 1h 30 m\r": "1h30m0s", "2d12h": "60h0m0s", "0": "0s", "-1s": "-1s", "5": "!a unit", "1 5m": "!invalid", "1,5h": "!invalid", "5m s": "!invalid",
		"1.5d": "36h0m0s", "1h 30min": "1h30m0s", "2 Days": "48h0m0s", "1w 1d": "192h0m0s", "4H": "4h0m0s", "1M": "!invalid", "1 month": "!invalid",
		"99999999d": "!invalid", "1:30": "!invalid",
	})
	check(t, func(text string) (time.Time, error) { t, err := Time(text, time.UTC); return t.UTC(), err }, map[string]string{
		" 2027-01-06 ": "2027-01-06 00:00:00 +0000 UTC", "2027-01-06 8:00 europe/berlin": "2027-01-06 07:00:00 +0000 UTC",
		"2027-01-06T18:00:30": "2027-01-06 18:00:30 +0000 UTC", "2027-01-06 18:00:00+01:00": "2027-01-06 17:00:00 +0000 UTC",
		"06.01.2027": "!invalid time", "2027-01-06 Mars": "!time zone",
	})
	check(t, Size, map[string]string{"7": "7", "1.5 KiB": "1536", "2g": "2147483648", "1,5G": "!invalid size", "99999999T": "!too large"})
	check(t, Window, map[string]string{
		"22:00-24:00": "{[] 22h0m0s 0s " + time.Local.String() + "}", "Saturday, sun 1:00 – 06:00 UTC": "{[Saturday Sunday] 1h0m0s 6h0m0s UTC}",
		"mon .. tue 22:00..05:00 utc": "{[Monday Tuesday] 22h0m0s 5h0m0s UTC}", "01:00-02:00 03:00-04:00": "!one range",
		"sat sun 01:00:00—02:00:00 america/new_york": "{[Saturday Sunday] 1h0m0s 2h0m0s America/New_York}",
		"01:00-02:00 W. Europe Standard Time":        "{[] 1h0m0s 2h0m0s Europe/Berlin}",
		"sat-mon 01:00-02:00 UTC":                    "{[Saturday Sunday Monday] 1h0m0s 2h0m0s UTC}",
		"22:00":                                      "!missing end", ", 01:00-02:00": "!invalid", "sa 01:00-02:00": "!day of the week", "01:00-02:00 Mars": "!time zone", "": "!range",
	})
	check(t, Address, map[string]string{
		"192.0.2.1 ": "192.0.2.1", "[2001:db8::1]": "2001:db8::1", "pve1.example.": "pve1.example.", "root@pve1": `!user = "root"`, "pve1:2222": "!port = 2222",
		"https://192.0.2.1:8006/": `!only the address: "192.0.2.1"`, "192.0.2.1/24": "!network", "192.0.2.011": "!leading zeros", "a b": "!space", "::": "!single host", " ": "!empty",
	})
	check(t, ParseLogin, map[string]string{
		"ssh://me@corp@[::1]:22": "{me@corp ::1 22}", "2001:db8::1": "{ 2001:db8::1 0}", "a:0": "!invalid port", "@a": "!invalid host", "https://a:8006": "!URL",
	})
}

func TestJSON(t *testing.T) {
	check(t, asJSON(JSON), map[string]string{
		"\ufeff[12345678901234567890123]": "[12345678901234567890123]", "[1,\n]": "!line 2", "{} {}": "!after top-level", "": "!unexpected end",
		"\"\xfc\"": "!UTF-8", "1e999999999": "!400 digits", strings.Repeat("[", 200) + strings.Repeat("]", 200): "!nested",
	})
}

func TestYAML(t *testing.T) {
	check(t, asJSON(YAML), map[string]string{
		"[no, 'no', On, y, 0644, 0, 0x10, 1.5, ~, 22:30]": `[false,"no",true,"y","0644",0,16,1.5,null,"22:30"]`,
		"y: 1\ron: 2\r010: 3":                             `{"010":3,"on":2,"y":1}`, "---\na: 1\n---\n": `{"a":1}`, "# nothing": "null", "{x: 1, <<: {x: 2, z: 3}}": `{"x":1,"z":3}`,
		"a: 1\n---\nb: 2": "!second document", "a: 1\na: 2": "!line 2: duplicate", "a: !vault x": "!unsupported tag", "a: {{ b }}": "!quotes", "&a [*a]": "!nested",
	})
}

func TestCSV(t *testing.T) {
	const table = `["a" "b"] [["1" "2,5"]]`
	check(t, func(text string) (string, error) {
		columns, rows, err := CSV([]byte(text))
		return fmt.Sprintf("%q %q", columns, rows), err
	}, map[string]string{
		"\ufeffa,b\r1,\"2,5\"\r": table, "a;b\r\n1;2,5\r\n;\r\n": table, "sep=;\na;b;;\n1;2,5;;": table, "\na\tb\n1\t2,5": table,
		"a , b\n1, \"2,5\"": table,
		"Hosts\na,b":        "!line 2 has 2 fields", "Hosts,\na,b": "!title", "a,a": "!duplicate", "a,b\na,b": "!repeats", "": "!missing header",
	})
}

func FuzzParsers(f *testing.F) {
	for _, seed := range []string{"a;b\r1;2", "a: &a [1]\nb: *a", `{"a": 1e3}`, "sat 01:00-02:00", "me@[::1]:22", "2d 1h"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = JSON([]byte(text))
		_, _ = YAML([]byte(text))
		_, _, _ = CSV([]byte(text))
		_, _ = Window(text)
		_, _ = Address(text)
		if want, err := time.ParseDuration(text); err == nil {
			check(t, Duration, map[string]string{text: want.String()})
		}
	})
}

func TestEveryWindowsZoneIsKnown(t *testing.T) {
	for name := range windowsZones {
		_, err := Zone(name + " Standard Time")
		assert.NoError(t, err)
	}
}
