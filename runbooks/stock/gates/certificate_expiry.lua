-- Checks that the host's certificates do not expire soon.
--
-- Without `files`, the script checks the node's own certificate, any uploaded or ACME certificate, and the cluster's CA.
-- It checks every certificate of a chain.
--
-- @arg days  how many days the certificates must still be valid; default: 14
-- @arg files PEM files on the host, comma-separated; patterns with * are allowed
local words = require("pxrun.words")

local days = words.number("days", 14)
local files = args.files or "/etc/pve/local/pve-ssl.pem,/etc/pve/local/pveproxy-ssl.pem,/etc/pve/pve-root-ca.pem"

-- Of the usual files some may be missing; those that were named must be there.
local script = [[for f in $1; do
  if [ ! -e "$f" ] && [ "$2" = usual ]; then continue; fi
  unreadable() { echo "$f cannot be read as a certificate" >&2; exit 1; }
  echo "@$f"
  openssl x509 -noout -dates -in "$f" || unreadable
  n=$(grep -c -e '-BEGIN CERTIFICATE-' "$f")
  while [ "$n" -gt 1 ]; do
    echo "@$f (certificate $n)"
    awk -v n="$n" '/-BEGIN CERTIFICATE-/ { i++ } i == n' "$f" | openssl x509 -noout -dates || unreadable
    n=$((n - 1))
  done
done]]
local out = self:run({"sh", "-c", script, "sh", (files:gsub(",", " ")), args.files and "named" or "usual"}, {changes = false}).stdout

local wrong, count, least = {}, 0, math.huge
for file, from, text in out:gmatch("@([^\n]+)\n?([^@\n]*)\n?([^@\n]*)") do
  from, text = from:match("notBefore=(.+)"), text:match("notAfter=(.+)")
  if not from or not text then error("openssl printed no dates for " .. file, 0) end
  local left = (time.parse(text) - time.now()) / 86400
  count, least = count + 1, math.min(least, left)
  if left < 0 then
    wrong[#wrong + 1] = string.format("%s expired on %s", file, text)
  elseif time.parse(from) > time.now() + 300 then -- The clocks may differ.
    wrong[#wrong + 1] = string.format("%s is not valid before %s", file, from)
  elseif left < days then
    wrong[#wrong + 1] = string.format("%s expires in %.0f days, on %s", file, left, text)
  end
end
if #wrong > 0 then fail(table.concat(wrong, "; ")) end
if count == 0 then fail(self.name .. " has no certificate to check: list the certificates in args.files") end
pass(string.format("%d certificates are valid for %.0f days or more", count, math.floor(least)))
