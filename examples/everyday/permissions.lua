-- Lists who has which role. Groups are expanded to their members. root@pam does not need a role.
--   pxrun run permissions.lua -- [csv=permissions.csv]
local members, account, rows = {}, {}, {}
for _, group in ipairs(cluster():api("/access/groups")) do
  members[group.groupid] = text.split(group.users or "", ",")
end
for _, user in ipairs(cluster():api("/access/users")) do
  local expired = (user.expire or 0) > 0 and user.expire < time.now()
  account[user.userid] = user.enable == 0 and "disabled" or expired and "expired" or "active"
end
for _, acl in ipairs(cluster():api("/access/acl")) do
  local group = acl.type == "group" and acl.ugid or nil
  for _, who in ipairs(group and members[group] or {acl.ugid}) do
    local owner = text.split(who, "!")[1] -- a token is user@realm!name
    table.insert(rows, {who = who, account = account[owner], path = acl.path, role = acl.roleid, group = group})
  end
end
rows = list.sort(rows, function(row) return row.who .. row.path .. row.role end)
local columns = {"who", "account", "path", "role", "group"}
print(report.table(rows, columns))
if args.csv then report.save(args.csv, report.csv(rows, columns)) end
