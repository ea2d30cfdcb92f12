-- The database members replicate each other's data. While one member is down, no other member may migrate.
for _, guest in ipairs(guests) do
  if guest.status ~= "running" then
    retry(guest.name .. " on " .. guest.node .. " is " .. guest.status)
  end
end
pass("all tagged guests are running: " .. #guests)
