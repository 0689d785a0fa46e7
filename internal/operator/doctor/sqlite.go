package doctor

func (e *examination) sqlite() {
	var version, journal string
	var pages, free, page int64
	if !e.ask("server", []any{&version}, "SELECT sqlite_version()") {
		return
	}
	e.ok("server", "SQLite %s", version)
	e.ok("isolation", "serializable, as always in SQLite; one transaction writes at a time")
	if e.ask("durability", []any{&journal}, "SELECT journal_mode FROM pragma_journal_mode") {
		e.judge(journal != "wal", "durability", Warning, "open the file with journal_mode(WAL) and synchronous(FULL)",
			"journal_mode is %s; Yekbar raises synchronous on their own connections", journal)
	}
	if e.ask("size", []any{&pages, &free, &page}, "SELECT (SELECT page_count FROM pragma_page_count), (SELECT freelist_count FROM pragma_freelist_count), (SELECT page_size FROM pragma_page_size)") {
		e.judge(free*page > 64<<20 && free > pages/2, "size", Warning, "to return the free space, choose a quiet time and run VACUUM", "%s; %s of free space", bytesText(pages*page), bytesText(free*page))
	}
}
