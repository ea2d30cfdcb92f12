package lua_test

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// shutDoor keeps what is left out beside the requests.
type shutDoor struct {
	outside.Door
	listed string
}

func (d *shutDoor) LeaveOut(what string) bool {
	d.listed += what
	return true
}

func TestAScriptGoesOnUntilItNeedsAnAnswerThatWasLeftOut(t *testing.T) {
	server := echoServer(t)
	for _, c := range []struct{ src, listed, failure string }{
		{src: `http.post(url, "") pass()`},
		{src: `assert(http.post(url, "").status == 200)`},
		{src: `for i = 1, 50 do http.put(url, "guest " .. i) end`},
		{src: "local r = http.get(url)\njson.decode(r.body)", listed: "from line 2"},
		{src: `pcall(function() return http.get(url).headers end) error("went on")`, listed: "needs the server's response$"},
		{src: `assert(http.post(url, "").status == 201, "not created")`, listed: ", the script reports: not created"},
		{src: `if http.get(url).status == 200 then pass() end`, listed: "the result of"},
		{src: `if pcall(http.get, url) then retry("still up") end`, listed: "the result of"},
		{src: `repeat until http.get(url).status == 404`, listed: "from line 1"},
		{src: `http.post(url, "") error("its own")`, failure: "its own"},
		{src: `assert(http.post(url, "").status == 200) cluster()`, failure: "no cluster"},
	} {
		t.Run(c.src, func(t *testing.T) {
			door := &shutDoor{}
			env := lua.Environment{HTTP: server.Client()}
			env.Send = func(context.Context, lua.Request, func(context.Context) error) error {
				return &outside.LeftOutError{Door: door}
			}
			result, err := in(t, env, `local url = "`+server.URL+`" `+c.src)
			if c.failure != "" {
				require.ErrorContains(t, err, c.failure)
			} else {
				require.NoError(t, err)
			}
			require.Equal(t, c.listed != "", result.LeftOut)
			require.Regexp(t, c.listed, door.listed)
		})
	}
}
