-- Checks that the host's certificates do not expire soon.
--
-- Without `files`, the script checks the node's own certificate, any uploaded or ACME certificate, and the cluster's CA.
--
-- @arg days  how many days the certificates must still be valid; default: 14
-- @arg files PEM files on the host, comma-separated; patterns with * are allowed
local words = require("pxrun.words")

local days = words.number("days", 14)
local files = args.files or "/etc/pve/local/pve-ssl.pem,/etc/pve/local/pveproxy-ssl.pem,/etc/pve/pve-root-ca.pem"

-- Of the usual files some may be missing; those that were named must be there.
local script = [[for f in $1; do
  if [ ! -e "$f" ] && [ "$2" = usual ]; then continue; fi
  end=$(openssl x509 -noout -enddate -in "$f") || { echo "$f cannot be read as a certificate" >&2; exit 1; }
  echo "$f $end"
done]]
local out = self:run({"sh", "-c", script, "sh", (files:gsub(",", " ")), args.files and "named" or "usual"}, {changes = false}).stdout

local wrong, count, least = {}, 0, math.huge
for file, text in out:gmatch("(%S+) notAfter=([^\n]+)") do
  local left = (time.parse(text) - time.now()) / 86400
  count, least = count + 1, math.min(least, left)
  if left < 0 then
    wrong[#wrong + 1] = string.format("%s expired on %s", file, text)
  elseif left < days then
    wrong[#wrong + 1] = string.format("%s expires in %.0f days, on %s", file, left, text)
  end
end
if #wrong > 0 then fail(table.concat(wrong, "; ")) end
if count == 0 then fail(self.name .. " has no certificate to check: list the certificates in args.files") end
pass(string.format("%d certificates are valid for %.0f days or more", count, math.floor(least)))
