-- Checks that the host's disks are healthy according to SMART.
--
-- The script runs `smartctl` for every disk. It skips disks that say that SMART is unavailable or disabled, such as virtual ones.
-- Any other disk must answer, and at least one must.
--
-- @arg max_wear the maximum SSD wear, in percent; default: 90
-- @arg max_bad  the maximum number of bad sectors (pending, uncorrectable, grown defects, or from 100 on reallocated); default: 0
-- @arg except   disks to ignore, such as /dev/sdb or megaraid_disk_00, comma-separated
local words = require("pxrun.words")

local max_wear, max_bad, except = words.number("max_wear", 90), words.number("max_bad", 0), words.set(args.except)

-- How much of its life an SSD has used, in percent; nil if nothing tells. Only smartctl 7.5 has it in one place for all disks.
local function wear_of(disk)
  local wear = (disk.endurance_used or {}).current_percent or (disk.nvme_smart_health_information_log or {}).percentage_used or disk.scsi_percentage_used_endurance_indicator
  for _, page in ipairs((disk.ata_device_statistics or {}).pages or {}) do
    for _, value in ipairs(page.table or {}) do
      if value.name == "Percentage Used Endurance Indicator" and value.flags.valid then wear = wear or value.value end
    end
  end
  -- What the web interface of Proxmox VE shows, too: a value that falls from 100.
  for _, attribute in ipairs((disk.ata_smart_attributes or {}).table or {}) do
    for _, word in ipairs({"Wearout", "Wear_Leveling", "Life.*Left", "Life.*Remain", "Remaining_Life"}) do
      if attribute.name:find(word) then wear = wear or 100 - attribute.value end
    end
  end
  return wear
end

local function problems_of(disk, exit)
  local problems, bad = {}, 0
  if not disk.smart_status.passed then problems[1] = "fails its SMART health check" end
  -- Bit 4 of the exit status: an attribute that foretells a failure has reached its limit.
  if math.floor(exit / 16) % 2 == 1 then problems[#problems + 1] = "has an attribute at its threshold" end
  for _, attribute in ipairs(disk.ata_smart_attributes and words.need(disk.ata_smart_attributes, "table") or {}) do
    local id, raw = words.need(attribute, "id"), attribute.raw.value
    if id == 187 or id == 197 or id == 198 then bad = math.max(bad, raw) end
    -- Sound disks reallocate a few sectors. Some keep other counters above the lowest 16 bits.
    if id == 5 and raw % 65536 >= 100 then bad = math.max(bad, raw % 65536) end
  end
  for _, counters in pairs(disk.scsi_error_counter_log or {}) do
    bad = bad + counters.total_uncorrected_errors
  end
  local nvme = disk.nvme_smart_health_information_log or {media_errors = 0, critical_warning = 0}
  bad = bad + nvme.media_errors + (disk.scsi_grown_defect_list or 0)
  if nvme.critical_warning ~= 0 then problems[#problems + 1] = "reports a critical warning" end
  if bad > max_bad then problems[#problems + 1] = string.format("has %d bad sectors", bad) end
  local wear = wear_of(disk) or 0
  if wear > max_wear then problems[#problems + 1] = string.format("has used %d %% of its life", wear) end
  return problems
end

-- The part of the answer without which a disk's health is not known. SCSI's counters are optional.
local essential = {ATA = "ata_smart_attributes", NVMe = "nvme_smart_health_information_log"}

local wrong, read, silent = {}, 0, {}
for _, device in ipairs(json.decode(self:run({"smartctl", "--scan", "-j"}, {changes = false}).stdout).devices or {}) do
  local name = device.info_name:match("%[(.-)%]") or device.name -- disks behind a RAID controller share their device
  if not except[name] and not except[name .. "n1"] then
    local command = {"smartctl", "-i", "-H", "-A", "-l", "error", "-l", "ssd", "-j", device.name}
    -- A scan takes SATA disks for SCSI, so that is left to smartctl to find out. Disks behind a RAID controller are only found by their type.
    if device.type ~= "scsi" then
      table.insert(command, 2, "-d")
      table.insert(command, 3, device.type)
    end
    local r = self:run(command, {changes = false, check = false})
    local disk = json.decode(r.stdout)
    local why = (((disk.smartctl or {}).messages or {})[1] or {}).string or "smartctl: exit " .. r.exit .. ", without SMART data"
    local support = disk.smart_support or {}
    local is_complete = disk.smart_status and disk[essential[(disk.device or {}).protocol] or "smart_status"]
    -- A volume of a RAID controller is no disk: the disks in it are asked by their type.
    local has_none = support.available == false or support.enabled == false or why:find("please try adding '-d", 1, true)
    if has_none and not is_complete then
      silent[#silent + 1] = name
    elseif r.exit % 4 ~= 0 or not is_complete then -- The two lowest bits of the exit status say that the disk was not opened.
      wrong[#wrong + 1] = name .. " cannot be read: " .. why .. ". To skip this disk, add it to args.except"
    else
      read = read + 1
      local problems = problems_of(disk, r.exit)
      if #problems > 0 then wrong[#wrong + 1] = name .. " " .. table.concat(problems, ", ") end
    end
  end
end
if #wrong > 0 then fail(table.concat(wrong, "; ")) end
if read == 0 then fail("no disk of " .. self.name .. " reports SMART data") end
local reading = read .. " disks are healthy"
if #silent > 0 then reading = reading .. "; " .. table.concat(silent, ", ") .. " without SMART data" end
pass(reading)
