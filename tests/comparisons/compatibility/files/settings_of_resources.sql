SET threads = 1; SET memory_limit = '500MB'; SET preserve_insertion_order = false
SET temp_directory = '{dir}/spill'; SET max_temp_directory_size = '1GB'
SELECT current_setting('threads'), current_setting('memory_limit')
error: SET threads = 0
error: SET nosuch = 1
error: PRAGMA nosuch
RESET memory_limit
SET arrow_large_buffer_size = true; SET arrow_output_version = '1.4'; SET errors_as_json = true
SELECT current_setting('arrow_large_buffer_size')
SET disabled_filesystems = 'PipeFileSystem'
