CREATE TABLE stock (sku VARCHAR(40) PRIMARY KEY, units INT NOT NULL);
INSERT INTO stock VALUES ('tea', 100);

-- The IDs of the messages that were applied.
CREATE TABLE inbox (id VARCHAR(200) PRIMARY KEY);

-- Each content that came under an ID. A second one is a conflict, which a person must resolve.
CREATE TABLE received (id VARCHAR(200), sku VARCHAR(40), units INT, PRIMARY KEY (id, sku, units));
