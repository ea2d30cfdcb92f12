-- Adds or removes a tag. To rename a tag, set both add and remove. Other tags are not changed.
--   pxrun run tags.lua -- [add=prod] [remove=test] [name='web*'] [pool=shop]
if not (args.add or args.remove) then fail("specify add=TAG, remove=TAG or both") end

local filter = {name = args.name, pool = args.pool, tag = args.remove}
if not next(filter) then filter = nil end -- all guests

for _, g in ipairs(cluster():guests(filter)) do
  local tags = list.filter(g.tags, function(tag) return tag ~= args.remove end)
  if args.add then table.insert(tags, args.add) end
  g:set({tags = tags})
end
